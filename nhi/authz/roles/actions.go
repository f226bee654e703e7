package roles

// Action is what a method of the API does, as policies name it. "a.b" is in "a".
type Action string

// The actions. One method asks for one of them, and a flag of its request (payloads, addenda) for one more.
const (
	Public Action = "public" // for whoever reaches the listener; what is asked for says itself who may

	EventSubmit  Action = "event.submit"  // hand signed events in; their signatures decide
	UsageRecord  Action = "usage.record"  // hand in what was used, which a node signs
	EventRead    Action = "event.read"    // leaves: who, when, which kind, which amounts
	EventPayload Action = "event.payload" // what events say
	EventAddenda Action = "event.addenda" // personal and bulky data beside them

	LedgerRead   Action = "ledger.read"   // heads, and that they fit one another
	LedgerProof  Action = "ledger.proof"  // proof files, which hold what the event says
	LedgerExport Action = "ledger.export" // completeness files

	IdentityRead Action = "identity.read" // identities, roles, delegation
	IdentityKey  Action = "identity.key"  // public keys

	MeterRead    Action = "meter.read"         // accounts, quotas, usage, leases, price books
	MeterBilling Action = "meter.billing"      // customers, plans, subscriptions, funds, and the totals of invoices
	MeterSplit   Action = "meter.split"        // usage by what its events say: models, tools, whatever a tenant names
	InvoiceRead  Action = "invoice.read"       // invoices, with the buyer's name and address and the billed events
	PolicyRead   Action = "policy.read"        // the tenant's policies
	ApprovalRead Action = "approval.read"      // what was asked, and who decided what
	ApproverRead Action = "approval.approvers" // the directory of approvers, with contact details
	SandboxRead  Action = "sandbox.read"       // runs; what was called, and what was stated about it, with event.payload alone

	UsageReconcile Action = "usage.reconcile" // record a comparison with a provider's files

	ChangeRequest Action = "change.request" // send a change for a passkey to confirm, and follow it
	ConfigRead    Action = "config.read"    // what `creto diff` compares: channels, and the events that set customers and the policy

	OwnData Action = "own.data" // submit events and read the caller's own records

	ClusterStatus Action = "cluster.status"
	ClusterChange Action = "cluster.change" // administrative acts on the cluster
	ClusterBackup Action = "cluster.backup" // the whole state, of all tenants, what events say in it
	ClusterRenew  Action = "cluster.renew"  // the next SVID of whoever asks

	NodePeer       Action = "node.peer"       // among voters
	SandboxConnect Action = "sandbox.connect" // a sandbox node's stream
)

// Actions are all actions, in the order in which they are shown.
func Actions() []Action {
	return []Action{
		Public, EventSubmit, UsageRecord, EventRead, EventPayload, EventAddenda, LedgerRead, LedgerProof, LedgerExport, IdentityRead, IdentityKey, MeterRead, MeterBilling, MeterSplit, InvoiceRead, PolicyRead,
		ApprovalRead, ApproverRead, SandboxRead, ClusterStatus, ClusterChange, ClusterBackup, ClusterRenew, NodePeer, SandboxConnect, OwnData,
		UsageReconcile, ChangeRequest, ConfigRead,
	}
}

// Resource is what an action is about.
type Resource uint8

// The resources. Which tenant is meant is settled before: the roles that are given are those held in it.
const (
	Cluster Resource = iota // the cluster itself, and whatever names no log
	Spine                   // the log of the heads of all logs
	System                  // the system log
	Tenant                  // a tenant's log and what is in it
)

var resources = [...]string{Cluster: "Cluster", Spine: "Spine", System: "System", Tenant: "Tenant"}

func (r Resource) String() string {
	if int(r) < len(resources) {
		return resources[r]
	}
	return "Nothing"
}
