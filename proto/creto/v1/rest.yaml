# How the API is called over HTTP with JSON: the one list of paths. `make generate` writes the handlers (*.pb.gw.go) and openapi.json from it.
# {tenant} is the tenant's id, or "-" for the one that the caller's token names. A method without a rule has no path.
type: google.api.Service
config_version: 3
http:
  rules:
    # Callers with a token
    - selector: creto.v1.GatewayService.Record
      post: /v1/tenants/{tenant}/usage
      body: "*"
    - selector: creto.v1.GatewayService.GetDimensions
      post: /v1/tenants/{tenant}/dimensions
      body: "*"
    - selector: creto.v1.GatewayService.ListTokens
      get: /v1/tenants/{tenant}/tokens

    # Events
    - selector: creto.v1.EventService.Submit
      post: /v1/tenants/{tenant}/events
      body: "*"
    - selector: creto.v1.EventService.ListEvents
      get: /v1/tenants/{tenant}/events
    - selector: creto.v1.EventService.GetEvent
      get: /v1/tenants/{tenant}/events/{index}
    - selector: creto.v1.EventService.TailEvents
      get: /v1/tenants/{tenant}/tail

    # Proofs
    - selector: creto.v1.LedgerService.GetTrust
      get: /v1/trust
    - selector: creto.v1.LedgerService.GetHeads
      get: /v1/spine/heads
      additional_bindings:
        - get: /v1/tenants/{tenant}/heads
    - selector: creto.v1.LedgerService.GetConsistency
      get: /v1/spine/consistency
      additional_bindings:
        - get: /v1/tenants/{tenant}/consistency
    - selector: creto.v1.LedgerService.GetProof
      get: /v1/tenants/{tenant}/events/{index}/proof
    - selector: creto.v1.LedgerService.Export
      get: /v1/tenants/{tenant}/export

    # Who is who
    - selector: creto.v1.IdentityService.GetTenant
      get: /v1/tenants/{tenant}
    - selector: creto.v1.IdentityService.ListIdentities
      get: /v1/tenants/{tenant}/identities
    - selector: creto.v1.IdentityService.GetIdentity
      get: /v1/tenants/{tenant}/identities/{id}
    - selector: creto.v1.IdentityService.GetKey
      get: /v1/tenants/{tenant}/keys/{key_id}
    - selector: creto.v1.IdentityService.GetChain
      get: /v1/tenants/{tenant}/links/{link_id}

    - selector: creto.v1.IdentityService.GetAuthority
      get: /v1/tenants/{tenant}/identities/{identity}/authority

    # What is metered, and whose bill it is
    - selector: creto.v1.CatalogService.ListMeters
      get: /v1/tenants/{tenant}/meters
    - selector: creto.v1.CatalogService.ListDefinitions
      get: /v1/tenants/{tenant}/definitions
    - selector: creto.v1.CatalogService.GetMeter
      get: /v1/tenants/{tenant}/meters/{name}
    - selector: creto.v1.CatalogService.QueryMeter
      get: /v1/tenants/{tenant}/meters/{name}/usage
    - selector: creto.v1.CatalogService.StreamMeter
      get: /v1/tenants/{tenant}/meters/{name}/usage/stream
    - selector: creto.v1.CustomerService.ListCustomers
      get: /v1/tenants/{tenant}/customers
    - selector: creto.v1.CustomerService.GetCustomer
      get: /v1/tenants/{tenant}/customers/{id}
    - selector: creto.v1.CustomerService.ListPlans
      get: /v1/tenants/{tenant}/plans
    - selector: creto.v1.CustomerService.GetPlan
      get: /v1/tenants/{tenant}/plans/{name}
    - selector: creto.v1.CustomerService.ListSubscriptions
      get: /v1/tenants/{tenant}/subscriptions
    - selector: creto.v1.CustomerService.ResolvePayer
      get: /v1/tenants/{tenant}/payer
    - selector: creto.v1.CustomerService.ListUnassigned
      get: /v1/tenants/{tenant}/unassigned

    # Prices in force, and invoices
    - selector: creto.v1.BillingService.ListBooks
      get: /v1/tenants/{tenant}/books
    - selector: creto.v1.BillingService.GetBook
      get: /v1/tenants/{tenant}/books/{sha256}
    - selector: creto.v1.BillingService.ListInvoices
      get: /v1/tenants/{tenant}/invoices
    - selector: creto.v1.BillingService.GetInvoice
      get: /v1/tenants/{tenant}/invoices/{number}
    - selector: creto.v1.BillingService.ListPayers
      get: /v1/tenants/{tenant}/payers
    - selector: creto.v1.BillingService.ListFees
      get: /v1/tenants/{tenant}/fees
    - selector: creto.v1.BillingService.ListFunds
      get: /v1/tenants/{tenant}/funds
    - selector: creto.v1.BillingService.GetFund
      get: /v1/tenants/{tenant}/funds/{id}

    # Invoicing
    - selector: creto.v1.InvoiceService.PreviewInvoice
      post: /v1/tenants/{tenant}/customers/{customer}/invoices/preview
      body: "*"
    - selector: creto.v1.InvoiceService.IssueInvoice
      post: /v1/tenants/{tenant}/customers/{customer}/invoices
      body: "*"
    - selector: creto.v1.InvoiceService.GetInvoiceDocument
      get: /v1/tenants/{tenant}/invoices/{number}/document
    - selector: creto.v1.InvoiceService.GetCreditNote
      get: /v1/tenants/{tenant}/credit-notes/{number}
    - selector: creto.v1.InvoiceService.GetBookText
      get: /v1/tenants/{tenant}/books/{sha256}/text

    # Billing through Stripe
    - selector: creto.v1.InferenceService.ListCalls
      get: /v1/tenants/{tenant}/inference/calls

    - selector: creto.v1.StripeService.GetStripe
      get: /v1/tenants/{tenant}/stripe
    - selector: creto.v1.StripeService.ListStripeCustomers
      get: /v1/tenants/{tenant}/stripe/customers
    - selector: creto.v1.StripeService.ListStripeProblems
      get: /v1/tenants/{tenant}/stripe/problems

    # What was spent. A price book is longer than an address, so it is posted
    - selector: creto.v1.CostService.QueryCost
      post: /v1/tenants/{tenant}/cost
      body: "*"
    - selector: creto.v1.CostService.StreamCost
      post: /v1/tenants/{tenant}/cost/stream
      body: "*"
    - selector: creto.v1.CostService.GetCostProof
      post: /v1/tenants/{tenant}/cost/proof
      body: "*"

    # Budgets and reservations
    - selector: creto.v1.BudgetService.GetBudget
      get: /v1/tenants/{tenant}/budgets
      additional_bindings:
        - get: /v1/tenants/{tenant}/accounts/{account}/budgets
    - selector: creto.v1.BudgetService.SetBudget
      put: /v1/tenants/{tenant}/accounts/{account}/budgets
      body: "*"
    - selector: creto.v1.BudgetService.DeleteBudget
      delete: /v1/tenants/{tenant}/accounts/{account}/budgets
    - selector: creto.v1.BudgetService.Reserve
      post: /v1/tenants/{tenant}/reservations
      body: "*"
    - selector: creto.v1.BudgetService.Settle
      post: /v1/tenants/{tenant}/reservations/{reservation_id}/settle
      body: "*"

    # Usage and quotas
    - selector: creto.v1.MeterService.QueryDelegation
      get: /v1/tenants/{tenant}/delegations/usage
    - selector: creto.v1.MeterService.StreamDelegation
      get: /v1/tenants/{tenant}/delegations/usage/stream
    - selector: creto.v1.MeterService.QueryUsage
      get: /v1/tenants/{tenant}/usage
    - selector: creto.v1.MeterService.StreamUsage
      get: /v1/tenants/{tenant}/usage/stream
    - selector: creto.v1.MeterService.ListAccounts
      get: /v1/tenants/{tenant}/accounts
    - selector: creto.v1.MeterService.GetQuota
      get: /v1/tenants/{tenant}/accounts/{account}/quotas
    - selector: creto.v1.MeterService.ListReservations
      get: /v1/tenants/{tenant}/leases
    - selector: creto.v1.MeterService.GetLease
      get: /v1/tenants/{tenant}/leases/{lease_id}
    - selector: creto.v1.WatchService.Watch
      get: /v1/tenants/{tenant}/watch
    - selector: creto.v1.WatchService.WatchRecalls
      get: /v1/tenants/{tenant}/watch/recalls/{holder}

    # Approvals
    - selector: creto.v1.OversightService.GetPolicy
      get: /v1/tenants/{tenant}/policy
    - selector: creto.v1.OversightService.ListApprovals
      get: /v1/tenants/{tenant}/approvals
    - selector: creto.v1.OversightService.GetApproval
      get: /v1/tenants/{tenant}/approvals/{request_id}
    - selector: creto.v1.OversightService.AwaitApproval
      get: /v1/tenants/{tenant}/approvals/{request_id}/await
    - selector: creto.v1.ApprovalService.RequestApproval
      post: /v1/tenants/{tenant}/approvals
      body: "*"
    - selector: creto.v1.ApprovalService.DescribeApproval
      get: /v1/tenants/{tenant}/approvals/{request_id}/detail
    - selector: creto.v1.ApprovalService.ClaimApproval
      post: /v1/tenants/{tenant}/approvals/{request_id}/claim
      body: "*"
    - selector: creto.v1.ApprovalService.ReportApproval
      post: /v1/tenants/{tenant}/approvals/{request_id}/report
      body: "*"
    - selector: creto.v1.ApprovalService.CancelApproval
      post: /v1/tenants/{tenant}/approvals/{request_id}/cancel
      body: "*"
    - selector: creto.v1.ApprovalService.CommentOnApproval
      post: /v1/tenants/{tenant}/approvals/{request_id}/comments
      body: "*"
    - selector: creto.v1.ApprovalService.GetControls
      get: /v1/tenants/{tenant}/controls
    - selector: creto.v1.ApprovalService.ListApprovers
      get: /v1/tenants/{tenant}/approvers
    - selector: creto.v1.ChannelService.ListChannels
      get: /v1/tenants/{tenant}/channels

    # Sandboxes
    - selector: creto.v1.SandboxService.ListSandboxes
      get: /v1/tenants/{tenant}/sandboxes
    - selector: creto.v1.SandboxService.GetSandbox
      get: /v1/tenants/{tenant}/sandboxes/{claim}
    - selector: creto.v1.SandboxService.AwaitSandbox
      get: /v1/tenants/{tenant}/sandboxes/{claim}/await
    - selector: creto.v1.SandboxSessionService.CreateSandbox
      post: /v1/tenants/{tenant}/sandboxes
      body: "*"
    - selector: creto.v1.SandboxSessionService.ExtendSandbox
      post: /v1/tenants/{tenant}/sandboxes/{claim}/extend
      body: "*"
    - selector: creto.v1.SandboxSessionService.KillSandbox
      post: /v1/tenants/{tenant}/sandboxes/{claim}/kill
      body: "*"
    - selector: creto.v1.SandboxSessionService.ListSandboxSamples
      get: /v1/tenants/{tenant}/sandboxes/{claim}/samples
    - selector: creto.v1.SandboxSessionService.SetSandboxTemplate
      post: /v1/tenants/{tenant}/sandbox-templates
      body: "*"
    - selector: creto.v1.SandboxSessionService.DeleteSandboxTemplate
      delete: /v1/tenants/{tenant}/sandbox-templates/{name}
    - selector: creto.v1.SandboxSessionService.ListSandboxTemplates
      get: /v1/tenants/{tenant}/sandbox-templates
    - selector: creto.v1.SandboxProcessService.StartProcess
      post: /v1/tenants/{tenant}/sandboxes/{claim}/processes
      body: "*"
    - selector: creto.v1.SandboxProcessService.ReadProcess
      get: /v1/tenants/{tenant}/sandboxes/{claim}/processes/{process_id}/output
    - selector: creto.v1.SandboxProcessService.WriteProcess
      post: /v1/tenants/{tenant}/sandboxes/{claim}/processes/{process_id}/input
      body: "*"
    - selector: creto.v1.SandboxProcessService.SignalProcess
      post: /v1/tenants/{tenant}/sandboxes/{claim}/processes/{process_id}/signal
      body: "*"
    - selector: creto.v1.SandboxProcessService.ReadSandboxFile
      get: /v1/tenants/{tenant}/sandboxes/{claim}/file
    - selector: creto.v1.SandboxProcessService.WriteSandboxFile
      post: /v1/tenants/{tenant}/sandboxes/{claim}/file
      body: "*"
    - selector: creto.v1.SandboxProcessService.ListSandboxFiles
      get: /v1/tenants/{tenant}/sandboxes/{claim}/files
    - selector: creto.v1.SandboxListService.ListRunningSandboxes
      get: /v1/tenants/{tenant}/running-sandboxes
    - selector: creto.v1.SandboxWorkspaceService.ConfigureSandbox
      post: /v1/tenants/{tenant}/sandboxes/{claim}/configure
      body: "*"
    - selector: creto.v1.SandboxWorkspaceService.ListProcesses
      get: /v1/tenants/{tenant}/sandboxes/{claim}/processes
    - selector: creto.v1.SandboxWorkspaceService.WriteSandboxArchive
      post: /v1/tenants/{tenant}/sandboxes/{claim}/archive
      body: "*"
    - selector: creto.v1.SandboxWorkspaceService.ReadSandboxArchive
      get: /v1/tenants/{tenant}/sandboxes/{claim}/archive
    - selector: creto.v1.SandboxWorkspaceService.StatSandboxFile
      get: /v1/tenants/{tenant}/sandboxes/{claim}/file/stat
    - selector: creto.v1.SandboxWorkspaceService.RemoveSandboxFile
      post: /v1/tenants/{tenant}/sandboxes/{claim}/file/remove
      body: "*"
    - selector: creto.v1.SandboxWorkspaceService.RenameSandboxFile
      post: /v1/tenants/{tenant}/sandboxes/{claim}/file/rename
      body: "*"
    - selector: creto.v1.SandboxWorkspaceService.MakeSandboxDirectory
      post: /v1/tenants/{tenant}/sandboxes/{claim}/directory
      body: "*"

    # Retention
    - selector: creto.v1.RetentionService.GetRetention
      get: /v1/tenants/{tenant}/retention
    - selector: creto.v1.RetentionService.ListErasures
      get: /v1/tenants/{tenant}/erasures
    - selector: creto.v1.RetentionService.GetErasure
      get: /v1/tenants/{tenant}/erasures/{index}
