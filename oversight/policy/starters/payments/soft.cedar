// Payments of up to 100 euros need no approval. These limits apply to each payment, not to their sum.
// To limit the sum, add a running total: see docs/guides/totals.md.
// With @amount and @summary, approvers read: bot wants to pay 600.00 EUR to "acme".
@id("over-100-euros")
@oversight("manager")
@amount("amount: EUR, scale 2")
@summary("pay {amount} to {to} | pay {amount}")
forbid (principal, action == Action::"pay", resource)
when { context.amount > 10000 && context.amount <= 500000 };

@id("over-5000-euros")
@oversight("finance")
@amount("amount: EUR, scale 2")
@summary("pay {amount} to {to} | pay {amount}")
forbid (principal, action == Action::"pay", resource)
when { context.amount > 500000 };

// Route the agent's questions to a person.
@id("questions")
@oversight("manager")
forbid (principal, action == Action::"ask", resource);
