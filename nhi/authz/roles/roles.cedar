// Who may call what. Principals are callers, in the roles that they hold on the resource; what no policy permits is denied.

// ---- Everybody

@id("public")
permit (principal, action == Action::"public", resource);

// Witnesses and verifiers need neither account nor token for what ties all logs together.
@id("public-spine")
permit (principal, action == Action::"ledger.read", resource is Spine);

// Trust files name by id the keys with which nodes sign receipts.
@id("public-keys")
permit (principal, action == Action::"identity.key", resource is System);

// ---- The cluster and its own log

@id("status")
permit (principal, action == Action::"cluster.status", resource is Cluster)
when { principal in [Role::"operator", Role::"security", Role::"auditor", Role::"node", Role::"monitor"] };

@id("operate")
permit (principal in Role::"operator", action == Action::"cluster.change", resource is Cluster);

// A backup holds what events of all tenants say: it is for who keeps secrets, not for who only operates.
@id("backup")
permit (principal in Role::"security", action == Action::"cluster.backup", resource is Cluster);

@id("members-renew")
permit (principal, action == Action::"cluster.renew", resource is Cluster)
when { principal in [Role::"node", Role::"sandbox-node"] };

@id("voters")
permit (principal in Role::"node", action == Action::"node.peer", resource is Cluster);

@id("sandbox-connect")
permit (principal in Role::"sandbox-node", action == Action::"sandbox.connect", resource is Cluster);

// Administrative acts are read by all who answer for them.
@id("system-read")
permit (principal, action, resource is System)
when {
  principal in [Role::"operator", Role::"security", Role::"auditor", Role::"node"] &&
  action in [Action::"event", Action::"ledger", Action::"identity", Action::"meter", Action::"policy", Action::"approval", Action::"sandbox.read"] &&
  action != Action::"event.submit"
};

@id("system-submit")
permit (principal, action == Action::"event.submit", resource is System)
when { principal in [Role::"operator", Role::"security", Role::"node"] };

// ---- Tenants: the people who run the cluster

// They carry events for others (a new tenant's authority registers through them) and see the shape of the log, not what it says.
@id("operator-tenant")
permit (principal in Role::"operator", action, resource is Tenant)
when {
  action in [Action::"event.submit", Action::"event.read", Action::"ledger.read", Action::"ledger.export", Action::"identity", Action::"meter",
    Action::"policy", Action::"sandbox.read"]
};

// Whatever else is granted: who runs the cluster does not read what tenants' agents and people wrote.
@id("operator-no-payloads")
forbid (principal in Role::"operator", action, resource is Tenant)
when { action in [Action::"event.payload", Action::"event.addenda", Action::"ledger.proof", Action::"approval", Action::"meter.split", Action::"invoice.read"] };

@id("node-tenant")
permit (principal in Role::"node", action, resource is Tenant)
when { action in [Action::"event.read", Action::"ledger.read", Action::"identity"] };

// A sandbox node hands in its own reports and reads no log.
@id("sandbox-reports")
permit (principal in Role::"sandbox-node", action == Action::"event.submit", resource is Tenant);

// ---- Tenants: their own

// A read token that names no roles opens the tenant's log, as the authority that gave it away meant.
@id("reader")
permit (principal, action, resource is Tenant)
when {
  principal in [Role::"reader", Role::"tenant-admin"] &&
  action in [Action::"event", Action::"ledger", Action::"identity", Action::"meter", Action::"policy", Action::"approval", Action::"sandbox.read"]
};

@id("auditor")
permit (principal in Role::"auditor", action, resource is Tenant)
when {
  action in [Action::"event", Action::"ledger", Action::"identity", Action::"meter", Action::"policy", Action::"approval", Action::"sandbox.read"] &&
  action != Action::"event.submit"
};

@id("developer")
permit (principal in Role::"developer", action, resource is Tenant)
when {
  action in [Action::"event", Action::"ledger.read", Action::"ledger.proof", Action::"identity", Action::"meter", Action::"policy", Action::"approval",
    Action::"sandbox.read"]
};

@id("approver")
permit (principal in Role::"approver", action, resource is Tenant)
when {
  action in [Action::"event.submit", Action::"event.read", Action::"ledger.read", Action::"identity", Action::"policy", Action::"approval"]
};

@id("billing")
permit (principal in Role::"billing", action, resource is Tenant)
when {
  action in [Action::"event.submit", Action::"event.read", Action::"ledger.read", Action::"identity", Action::"meter"]
};

// Groups can grant the next two roles, so they must not get event.submit.
@id("finance")
permit (principal in Role::"finance", action, resource is Tenant)
when {
  action in [Action::"event.read", Action::"ledger.read", Action::"identity", Action::"meter", Action::"usage.reconcile"]
};

@id("investigator")
permit (principal in Role::"investigator", action, resource is Tenant)
when {
  action in [Action::"event.read", Action::"event.payload", Action::"event.addenda", Action::"ledger.read", Action::"ledger.proof",
    Action::"identity", Action::"meter.read", Action::"meter.split", Action::"policy", Action::"approval", Action::"sandbox.read"]
};

@id("invoices")
permit (principal, action == Action::"invoice.read", resource is Tenant)
when { principal in [Role::"billing", Role::"finance", Role::"reader", Role::"tenant-admin", Role::"auditor"] };

@id("security")
permit (principal in Role::"security", action, resource is Tenant)
when {
  action in [Action::"event.submit", Action::"event.read", Action::"ledger.read", Action::"ledger.export", Action::"identity", Action::"policy"]
};

// A token that speaks for an agent or service hands in what was used, and reads nothing.
@id("recorder")
permit (principal in Role::"recorder", action == Action::"usage.record", resource is Tenant);

// The node maps this action to a fixed list of methods and limits each to the caller's own data.
// Give the agent role no other action: it would apply to the whole tenant.
@id("agent")
permit (principal in Role::"agent", action == Action::"own.data", resource is Tenant);

// A member's own data includes that of their agents, and the requests that ask them.
@id("member")
permit (principal in Role::"member", action == Action::"own.data", resource is Tenant);

// A registrar submits its events, and reads identities, approvers, accounts and budgets.
@id("registrar")
permit (principal in Role::"registrar", action, resource is Tenant)
when {
  action in [Action::"event.submit", Action::"event.read", Action::"ledger.read", Action::"identity", Action::"meter.read", Action::"approval.approvers"]
};

// An inference gateway submits its events, and reads tokens, price books and open calls, but no customers or invoices.
@id("inference")
permit (principal in Role::"inference", action, resource is Tenant)
when { action in [Action::"event.submit", Action::"identity.read", Action::"meter.read", Action::"meter.split"] };

// A request changes nothing until a passkey confirms it.
@id("change-requests")
permit (principal, action == Action::"change.request", resource is Tenant)
when { principal in [Role::"tenant-admin", Role::"billing", Role::"proposer"] };

@id("configuration")
permit (principal, action == Action::"config.read", resource is Tenant)
when { principal in [Role::"tenant-admin", Role::"proposer"] };

// A proposer reads what `creto diff` compares, and nothing that agents or people wrote.
@id("proposer")
permit (principal in Role::"proposer", action, resource is Tenant)
when {
  action in [Action::"event.read", Action::"ledger.read", Action::"identity", Action::"meter.read", Action::"meter.billing", Action::"policy",
    Action::"sandbox.read"]
};
