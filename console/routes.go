package console

import (
	"slices"

	"github.com/creto-systems/creto/console/budgetindex"
)

// privateRoutes registers every route that needs a session, with its permission. Many handlers read
// the ledger's state directly, where the API's checks do not apply. TestConsoleMatrix, in
// server, tries each route with each role.
func (c *Console) privateRoutes() {
	budgets := budgetPages{c, budgetindex.New()}
	live := &changes{Console: c, index: budgets.index, stopping: make(chan struct{})}

	c.private("GET /{$}", signedIn, c.home)
	c.private("GET /overview", signedIn, budgets.showOverview) // each card has a permission
	c.private("GET /changes", signedIn, live.wait)
	c.private("GET /suggest", signedIn, c.suggestNames) // only names that the person may read
	c.private("GET /cluster", signedIn, c.clusterPage)
	c.private("GET /verify", signedIn, c.verifyPage)
	c.private("GET /verify/trust.txt", signedIn, c.trustFile)
	c.private("GET /verify/"+verifierFile, signedIn, serveVerifier)

	c.private("GET /account", signedIn, c.accountPage)
	c.private("POST /account/passkeys/options", signedIn, c.beginOwnPasskey)
	c.private("POST /account/passkeys", signedIn, c.addPasskey)
	c.private("POST /account/passkeys/revoke", signedIn, c.revokePasskey)
	c.private("POST /account/away", signedIn, c.setAway)
	c.private("GET /connections", signedIn, c.connectionsPage)
	c.private("POST /connections/{server}/connect", signedIn, c.withAccount(c.beginConnection))
	c.private("GET /connections/{server}/callback", signedIn, c.withAccount(c.finishConnection))
	c.private("POST /connections/{server}/disconnect", signedIn, c.withAccount(c.disconnect))
	c.private("POST /account/agents", signedIn, c.acceptAgent)
	c.private("POST /account/clients/end", signedIn, c.endClient)

	c.private("GET /approvals", readRequests, c.showQueue)
	c.private("POST /approvals", readRequests, c.decideMany)
	c.private("GET /approvals/{id}", readRequests, c.withRequest(c.showApproval))
	c.private("POST /approvals/{id}/decide", readRequests, c.withRequest(c.decideOne))
	c.private("POST /approvals/{id}/comment", readRequests, c.withRequest(c.commentOnApproval))
	c.private("POST /approvals/{id}/review", readRequests, c.withRequest(c.reviewApproval))
	c.private("GET /approvals/{id}/evidence", readRequests, c.withRequest(c.downloadEvidence))

	c.private("GET /controls", useControls, c.showControls)
	c.private("POST /controls/kill-switch", useControls, c.setKillSwitch)
	c.private("POST /controls/grants", useControls, c.createStandingGrant)
	c.private("POST /controls/grants/{id}/revoke", useControls, c.revokeStandingGrant)

	c.private("GET /restore", reviewRestore, restorePages{c}.show)
	c.private("POST /restore", reviewRestore, restorePages{c}.submit)

	c.private("GET /agents", readAgents, c.agentsPage)
	c.private("GET /agents/{id}", readAgents, c.withAgent(c.agentPage))
	c.private("POST /agents/{id}/stop", readAgents, c.withAgent(c.stopAgent(false)))
	c.private("POST /agents/{id}/resume", readAgents, c.withAgent(c.stopAgent(true)))
	c.private("GET /agents/new", manageAgents, c.newAgentPage)
	c.private("POST /agents", manageAgents, c.createAgent)
	c.private("POST /agents/{id}/renew", manageAgents, c.withAgent(c.renewAgent))
	c.private("POST /agents/{id}/key", manageAgents, c.withAgent(c.replaceAgentKey))
	c.private("POST /agents/{id}/owner", changeOwners, c.withAgent(ownerPages{c}.handOverAgent))
	c.private("POST /agents/{id}/owner/earlier", changeOwners, c.withAgent(ownerPages{c}.removeEarlierOwners))
	c.private("POST /agents/{id}/revoke", manageAgents, c.withAgent(c.revokeAgent))

	toolCalls := c.searchPage("toolcalls", page{Title: "Tool calls", Section: "activity"})
	c.private("GET /activity", readRequests, toolCalls)
	c.private("POST /activity", readRequests, toolCalls)
	c.private("GET /sessions", readSpend, c.searchPage("sessions", page{Title: "Sessions", Section: "sessions"}))
	c.private("GET /timeline", readEvents, c.activityPage)
	c.private("GET /timeline/totals", readEvents, c.activityTotals)
	c.private("GET /events", readEvents, c.eventsPage)
	c.private("GET /events/{index}", readEvents, c.eventPage)
	c.private("GET /events/{index}/proof", readProofs, c.eventProof)
	c.private("GET /events/{index}/evidence", readProofs, c.eventEvidence)
	c.private("GET /denials", readDenials, c.showDenials)
	c.private("GET /record", readRecord, recordPages{c}.show)
	c.private("GET /record/download", readRecord, recordPages{c}.download)
	c.private("POST /record/download", readRecord, recordPages{c}.download)
	c.private("GET /record/style.css", signedIn, serveRecordStyle)
	c.private("GET /sandboxes", readSandboxes, c.sandboxesPage)
	c.private("GET /sandboxes/{id}", readSandbox, c.sandboxPage)
	c.private("GET /runs", listRuns, runPages{c}.runsPage)
	c.private("GET /runs/{id}/work", readSandbox, runPages{c}.downloadWork) // ReadRunWork decides
	c.private("POST /runs/{id}/stop", readSandbox, runPages{c}.stopRun)     // sandbox.MayStop decides

	c.private("GET /spend", readSpend, c.spendPage)
	c.private("GET /calls", readSpend, c.callsPage)
	c.private("GET /calls/{id}", readCall, c.callPage)
	c.private("GET /calls/{id}/proof", readProofs, c.callProof)
	c.private("POST /calls/review", resolveCalls, c.reviewResolution)
	c.private("POST /calls/resolve", resolveCalls, c.resolveCalls)
	c.private("GET /invoices", readInvoices, c.invoicesPage)
	c.private("GET /invoices/{number}", readInvoices, c.invoicePage)
	c.private("GET /invoices/{number}/pdf", readInvoices, c.invoicePDF)
	c.private("GET /credit-notes/{number}/pdf", readInvoices, func(r *request) error { return creditNotePDF(c, r) })

	c.private("GET /budgets", readBudgets, budgets.showBudgets)
	c.private("GET /budgets/{id}/edit", readBudgets, budgets.showBudgetForm)
	c.private("POST /budgets/{id}/edit", changeBudgets, budgets.changeBudget)
	c.private("GET /budgets/{id}/request", signedIn, c.showRequestForm) // budgetrequest.MayAsk decides
	c.private("POST /budgets/{id}/request", signedIn, c.requestBudget)

	c.private("GET /models", readModels, c.modelsPage)
	c.private("GET /models/show", readModels, c.modelPage)
	c.private("POST /models/access", readModels, c.setModelAccess) // the policy names its publishers
	c.private("POST /models/price", changePrices, c.priceModel)
	c.private("GET /prices", changePrices, c.pricesPage)
	c.private("POST /prices/{hash}/approve", changePrices, c.approvePrices)
	c.private("POST /prices/{hash}/reject", changePrices, c.rejectPrices)
	c.private("POST /prices/{hash}/mark", changePrices, c.approveMark)

	c.private("GET /teams", readTeams, budgets.teamsPage)
	c.private("GET /teams/{account}", readTeams, budgets.teamPage)
	c.private("GET /teams/new", changeTeams, budgets.newTeamPage)
	c.private("GET /teams/order", changeTeams, orderPages{c}.teamOrderPage)
	c.private("POST /teams/order", changeTeams, orderPages{c}.saveTeamOrder)
	c.private("POST /teams", changeTeams, budgets.saveTeam)
	c.private("POST /teams/{account}", changeTeams, budgets.saveTeam)
	c.private("GET /teams/{account}/split", changeTeams, budgets.splitTeamPage)
	c.private("POST /teams/{account}/split", changeTeams, budgets.splitTeam)

	c.private("GET /people", readPeople, c.peoplePage)
	c.private("GET /people/{id}", signedIn, c.personPage) // another person's needs readPeople
	c.private("GET /people/new", managePeople, c.newPersonPage)
	c.private("POST /people/new", managePeople, c.addPerson)
	c.private("POST /people/{id}/invite", managePeople, c.editPerson(c.invitePersonAgain))
	c.private("POST /people/{id}/suspend", managePeople, c.editPerson(c.suspendPerson))
	c.private("POST /people/{id}/reinstate", managePeople, c.editPerson(c.reinstatePerson))
	c.private("POST /people/{id}/roles", changePeople, c.editPerson(c.setPersonRoles))
	c.private("POST /people/{id}/details", changePeople, c.editPerson(c.setPersonDetails))
	c.private("POST /people/{id}/confirm", changePeople, c.editPerson(c.confirmPerson))
	c.private("POST /people/{id}/erase", changePeople, c.editPerson(erasurePages{c}.erase))
	c.private("POST /people/{id}/passkeys/revoke", changePeople, c.editPerson(c.revokePersonPasskey))

	c.private("GET /access", readAccess, accessPages{c}.list)
	c.private("POST /people/{id}/tokens", changePeople, c.editPerson(accessPages{c}.replaceToken))

	c.private("GET /requests", confirmChanges, requestPages{c}.list)
	c.private("GET /requests/{id}", confirmChanges, requestPages{c}.show)
	c.private("POST /requests/{id}/confirm", confirmChanges, requestPages{c}.accept)
	c.private("POST /requests/{id}/reject", confirmChanges, requestPages{c}.reject)

	c.private("GET /policy", readPolicy, c.policyPage)
	c.private("GET /policy/history", readPolicy, c.policyHistoryPage)
	c.private("GET /policy/try", readPolicy, c.policyTryPage)
	c.private("POST /policy/try", readPolicy, c.tryAction)
	c.private("GET /policy/edit", readPolicy, c.policyEditPage)
	c.private("POST /policy/review", readPolicy, c.reviewPolicy)
	c.private("POST /policy/publish", readPolicy, c.publishPolicy) // the policy names its publishers
}

// Routes returns the patterns of the routes that need a session, such as "GET /agents/{id}".
func (c *Console) Routes() []string { return slices.Clone(c.routes) }
