// Package level names the feature levels of the replicated state and the table ranges of the store.
//
// A cluster has one active level, which an admin raises after every voter has been upgraded. Below
// a feature's level, Apply must produce exactly the results of a binary that lacks the feature. To
// add replicated behavior, name it under the newest unreleased level and compare that constant with
// the active level. Never change a released level.
package level

// Feature levels.
const (
	V1 = 1 // released
	V2 = 2 // released
	V3 = 3 // released
	V4 = 4 // released
	V5 = 5 // released
	V6 = 6 // released
	V7 = 7 // released
	V8 = 8 // released
	V9 = 9 // unreleased

	// MinServed is the lowest level at which a node serves clients. Below it, a node only applies its
	// log until it is finalized, so only Apply and the readers of stored data know earlier levels.
	MinServed = V8

	// Supported is the highest level that this binary can apply. New clusters start at it.
	Supported = V9
)

// Features of level 2.
const (
	AccountMoves       = V2 // accounts can be moved and closed; their rows record subtree depth
	AdminActs          = V2 // administrative calls are recorded in the system log
	ApprovalChainCheck = V2 // every approval request is checked against the delegation chain
	Billing            = V2 // price books, invoices and funds
	CertifiedTime      = V2 // time certificates, dissents and anchors
	Customers          = V2 // customers, plans and subscriptions
	Disputes           = V2 // leaves can be disputed and voided
	Divergence         = V2 // nodes record state divergence
	ExtendedQuotas     = V2 // rolling periods, rates, carry-over, grants and shares
	LeaseSlices        = V2 // a reservation can ask for a share of the remaining quota
	MeterCatalog       = V2 // meter definitions
	QuotaRaises        = V2 // temporary raises, directly or through an approval
	ReportedUsage      = V2 // usage that has already happened is recorded even above a quota
	Retention          = V2 // pruning, legal holds, erasure deadlines and key rotation
	Reversals          = V2 // usage can be reversed
	Roles              = V2 // roles of identities and read tokens
	SignedFinalize     = V2 // raising the level requires an admin's signature
	SkipCommands       = V2 // admins can skip a command that stops every node
	Stripe             = V2 // the Stripe connection
	TenantLimits       = V2 // request limits per tenant
	Tokens             = V2 // nodes sign events for holders of bearer tokens
	UncappedFacts      = V2 // facts are charged to every counter, however many there are
)

// Features of level 3.
const (
	AccountErasure = V3 // erasing an account also erases its name
	AgentRole      = V3 // the agent role can be granted
	StrictTenants  = V3 // tenants can default to least privilege
	StoredBooks    = V3 // the cluster stores the text of price books
	InvoiceService = V3 // tokens can issue invoices, and erasing a customer erases its stored invoices
	MeterOptions   = V3 // property paths, recurring meters, negative amounts, event time and rounding
	UnlimitedUnits = V3 // a plan can include all units of a meter
	ImportedUsage  = V3 // usage history can be imported into its own periods
	StripeMappings = V3 // only sums and counts can be mapped to Stripe, and mapped meters keep their value
	Inference      = V3 // gateways reserve and settle model calls for tokens
	PricedUsage    = V3 // usage, leases and sandboxes draw their price from money budgets
	Budgets        = V3 // quotas can be removed, and tokens can set them and hold leases
	StripeResend   = V3 // lines that Stripe rejects later become problems and can be resent
	Oversight      = V3 // passkeys, approver groups, standing grants, the kill switch and approvals with tokens
	Channels       = V3 // notification channels and their outbox
	Sessions       = V3 // long-lived sandboxes, their templates, receipts and samples
	LogKeyRotation = V3 // admins can add a log key and retire the old one
	SecondSuite    = V3 // keys can use the ML-DSA-87 composite, and admins can raise the minimum suite
	AdminRotation  = V3 // only an admin with the security role can replace another identity's key
	Updates        = V3 // admins accept offline update bundles
	Messaging      = V3 // encrypted messages between agents
)

// Features of level 4.
const (
	CodingAgents = V4 // model calls record sessions and token counts, holds shrink, and overruns disable estimates
	Access       = V4 // administrative rights in strict tenants, registrars, members, sign-in and token exchange
	Resilience   = V4 // a restore suspends earlier approvals, and rate limits only delay notifications
	ToolControl  = V4 // erasable arguments, recorded allowed actions, running totals and proposed tool calls

	Confirmations  = V4 // nodes sign the events that a person confirmed with a passkey
	Placement      = V4 // a sandbox that has no receipt moves to another node when its node is lost
	Payments       = V4 // invoices are collected through Stripe
	QuotaEndReason = V4 // a sandbox that a quota stops records the amounts
	WritableImages = V4 // a template can let its sandboxes change the image's files
)

// Features of level 5.
const (
	CallLeases     = V5 // gateways renew their running calls, so a dead replica's calls become unresolved
	SpareCalls     = V5 // a gateway can reserve a call before it arrives
	Reconciliation = V5 // the log records comparisons of model calls with a provider's files
	ItemizedCalls  = V5 // a model call can be settled at the prices of several models
	FallbackPrices = V5 // a price book can price the unlisted models of a family
	PriceApproval  = V5 // the authority can activate a one-person price book, and a passkey can activate any

	JoinedPeople       = V5 // two identities can be one person, and a first sign-in that matches a person is held
	Leavers            = V5 // a provider's refusal ends a person's access, and a logout ends its credential
	Provisioning       = V5 // an identity provider can manage people and groups through SCIM
	StorageLimits      = V5 // agents have a daily limit on stored bytes, and refused callers store no arguments
	ClaimConversations = V5 // a claim for another tool call must name the conversation of its request
	StopEveryKind      = V5 // a kill switch refuses every event that starts something, and queued batch runs
	MemberDefault      = V5 // a tenant can make member the default role of people

	OwnerConfirms = V5 // a rule can leave an action to the agent's owner
	PolicyChanges = V5 // approvals survive changes to other rules, and a publication can name the version it replaces

	Archive = V5 // a tenant's history can be copied to a bucket and removed from the nodes

	BudgetRequests = V5 // teams have managers, who approve people's requests for a higher budget
	SelfService    = V5 // a passkey can set managers and sign-in rules and propose prices, and personal budgets can alert

	Connections = V5 // the ledger keeps people's OAuth tokens for MCP servers
)

// Features of level 6.
const (
	Teams        = V6 // an account can have a team record, which policies and approval steps read
	LargeGroups  = V6 // a group of any size can approve, and a request notifies few of its members
	TeamMoves    = V6 // a person's budget requests and raises end when they change teams
	ReadingRoles = V6 // groups grant the auditor, finance and investigator roles
	RulesBase    = V6 // sign-in rules can name the version that they replace

	MCPAuthority  = V6 // tool calls count without the usage action, and an MCP client's token is for one server
	SandboxHooks  = V6 // a supervised agent's sandbox gets no token for model calls
	RequestFloods = V6 // a login can make few budget requests in an hour, and a request records that one made it
	SCIMLinks     = V6 // SCIM follows a renamed person, and an admin's suspension outlasts a reactivation

	HostedTools = V6 // a model call records the tools that its provider runs, and policies see them
	SkippedRows = V6 // a reconciliation records how many rows it did not compare

	Runs = V6 // the ledger counts a run's calls and actions, and samples count transfers

	CopilotFiles = V6 // context.parsed counts Copilot CLI's files as agent settings
)

// Features of level 7.
const (
	Causes         = V7 // a request records who else caused it, and they cannot approve it
	JobStarters    = V7 // a workload's token records who started its CI job
	TeamChanges    = V7 // a move cancels a team's requests, and a removed approver's vote does not count
	LateDecisions  = V7 // an agent's owner is told of a decision that the agent did not wait for
	AccountRenames = V7 // an account can get a new name
	ErasableAlways = V7 // the command that an owner always allows is an addendum

	CallOrigins     = V7 // policy reads where a tool call runs, and finds more kinds of damage in it
	SupervisionGaps = V7 // a session without a working hook is recorded
	OtherPrograms   = V7 // a supervised team can let its people run programs that have no hook

	SetupRuns = V7 // the ledger keeps what `creto setup` last applied, and which run is under way

	CompactRows    = V7 // the rows of request IDs and of finished allowed actions do not repeat their leaves
	EarlyEviction  = V7 // signatures and finished tool calls can leave the nodes, each at its own position
	OwnerCallPrune = V7 // retention deletes the rows of a tool call that was left to its owner

	ControlRecord = V7 // the ledger counts requests for a second person, changes to their rule, and gaps

	ChangeRequests = V7 // an admin's login or a proposer can send a change, which an admin's passkey confirms

	CustomerAccounts = V7 // a token can charge the accounts below its own, and its agent can create a limited number
	WorkloadEdits    = V7 // a workload's binding can change, and its tokens follow its newest delegation
	SubAgents        = V7 // a workload's token can start a sub-agent with a part of its rights
	ChainApprovers   = V7 // members of a group that a chain names can sign in
	VoidedTotals     = V7 // a voided request does not count in a running total

	RunDelivery = V7 // a run records its task, its pull request and its result
	RunBudgets  = V7 // the ledger counts a run's cost, and keeps it within the run's own budget
	RunLists    = V7 // people can list and stop the runs that they own or started
	RunServers  = V7 // a run can call its team's MCP servers
)

// Features of level 8.
const (
	UsageIDs    = V8 // the request ID of usage stays until retention, also after its event has left the nodes
	CountedOver = V8 // usage beyond a limit still counts against that limit after a raise
	Allowances  = V8 // invoices apply included units to the days of their subscription's period
	SalesBooks  = V8 // a price book can be marked as selling prices
	Repricing   = V8 // budgets follow a price that is approved after the usage

	LostUsage    = V8 // a restore's lost usage can be recorded again, and its lost invoice numbers voided
	LeaseIDs     = V8 // a tenant can give its leases IDs that no restore reuses
	StoppedUsage = V8 // a kill switch discards the addenda of usage with an external ID, instead of refusing it

	Escapes  = V8 // the ledger counts dangerous calls without a second person, and who is outside the rule
	APICalls = V8 // tool calls are classified by the API routes and the inline code that they contain

	LargeChanges   = V8 // one confirmation covers a chain of parts, which the leader commits
	AdminRenames   = V8 // a tenant admin can rename a team
	AdminCancels   = V8 // a tenant admin's passkey can cancel an approval request
	HandOvers      = V8 // a tenant admin can give any workload another owner
	SetupOperators = V8 // the control record names the admin who ran setup

	TwoAdmins = V8 // a tenant can require two admins for a protected change
	Voids     = V8 // the leader ends an approval request that a policy change has voided
	OneVote   = V8 // the ledger knows who saw an invitation's link, and a workload's new owner cannot approve earlier requests

	ArchiveLosses = V8 // an admin can accept that objects of the archive are lost

	KeptRaises = V8 // a new member budget keeps a person's temporary raises

	ExpiredLogins = V8 // after a refused refresh, a person's other logins have time to confirm them

	Tallies = V8 // a run of like usage events writes its counters once, which changes only the state hash
)

// Features of level 9.
const (
	ErasureBySubject = V9 // an erasure takes the addenda that are about its subject, whoever signed them, and lists their leaves

	KnownStarters        = V9 // a CI job needs an identified starter to ask a second person, unless its workload says otherwise
	PackageRunners       = V9 // a tool call that can download an unrelated package has the effect other-task
	RepositoryProperties = V9 // a tool call that changes custom properties on GitHub has the effect git-force-push
	RaisesByToken        = V9 // a limit that a token sets keeps its temporary raises

	AmountUnits = V9 // the APIs refuse an amount without a unit for a meter with a scale; Apply does not change

	BookKinds       = V9 // a tenant's second price book is approved only with a kind
	ImportedRepeats = V9 // Apply pairs a live event with the import that it repeats

	FinalSaves = V9 // samples renew the lease of an ending run while its node saves the work

	Restatements   = V9 // an invoice bills uninvoiced months, and can take back credit that has rolled over
	CustomerCredit = V9 // a negative total reduces the amount due on the customer's later invoices
	TrialEnds      = V9 // trials and paused days cost nothing, and a plan of another length can start at once
	CustomerDates  = V9 // a price book's date is midnight in the zone of the invoice's customer
	UsagePrices    = V9 // an invoice has each price book that applies within its period
	UsageTime      = V9 // an invoice counts usage at its sender's time

	BillingHolds = V9 // retention keeps uninvoiced usage, and the events of recurring meters

	Releases       = V9 // a tenant admin's passkey can release a reservation
	RestoreSeries  = V9 // a restore starts new series of invoice numbers and a new range of lease IDs
	RestoreReviews = V9 // a restore records what it has lost, and holds each tenant until an admin has reviewed it

	PushRefs        = V9 // a push from a laptop is judged by the refs that it moves
	Upstreams       = V9 // the ledger describes each provider and MCP server, and nodes serve only those
	ToolDefinitions = V9 // an MCP approval or grant covers one address and one definition of a tool
	Unobserved      = V9 // the control record counts what was not observed, and escapes are mailed
	LostFiles       = V9 // a tool call is classified by the directories that it clears and the inputs that it empties

	LoginSetup       = V9 // routine setup needs an admin's login, and not the recovery file
	DefaultTwoAdmins = V9 // the rule of two admins starts once two admins have passkeys, and no step leaves one admin
	AccessList       = V9 // read tokens end with their maker, and reads of other people's tool calls are recorded
	MailedHeads      = V9 // auditors get the signed checkpoint each day
	TeamSplits       = V9 // a split copies its team's settings, and wider approvers are a weakening

	ModelBudgets    = V9 // a budget can cover a pattern of models
	WholePeriods    = V9 // a limit counts its whole period, whenever it was set
	PriceRejections = V9 // a proposed price book can be rejected or withdrawn

	SignUps       = V9 // a workload whose entry allows it creates and changes customers, subscriptions and wallets
	BillingLogins = V9 // a person with the billing role closes the month with a login and a passkey
	CustomerTerms = V9 // a customer has stored discounts, tax rates and days to pay
	KnownMeters   = V9 // a reservation needs a meter with a definition, a price or a limit
)
