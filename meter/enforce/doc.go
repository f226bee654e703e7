// Package enforce holds quotas inside the program that spends: at memory speed, and never above a limit.
//
// An Enforcer takes leases from the ledger, which are amounts set aside under every quota of an account, its ancestors and the
// delegation chain, and spends them locally. The two calls most programs need are [Enforcer.Budget] and [Budget.Spend]:
//
//	e, err := enforce.New(enforce.Config{Ledger: ledger, Journal: "creto.journal"})
//	go e.Run(ctx)
//	tokens := e.Budget(account, "llm_tokens_output")
//	if err := tokens.Spend(ctx, 1200); err != nil { … } // *DeniedError names the level that has no room
//
// What is not known beforehand is held first and settled afterwards: [Budget.Hold].
//
// What was used without a hold is reported: [Budget.Report] keeps it on disk until the ledger has it.
//
// Invariants:
//   - Nothing is spent that no lease covers. Where the enforcer knows nothing, it asks or refuses; it never lets pass.
//   - A lease is spent from until its time is over, counted from before it was asked for, or until it is recalled.
//   - What was spent is stated to the ledger, and only such a statement returns the rest of a lease. After a crash the journal says
//     how much it was at most; without a journal the rest stays burned until its owner writes it off.
//   - A request is signed once and sent until it is answered, so that it takes effect once.
//   - Spending takes no lock, allocates nothing and makes no system call while a lease has room.
//
// It does not sign, nor speak to a cluster (its Ledger does: sdk/go has one), and it does not price.
package enforce
