@id("large-payments") @oversight("finance")
@amount("amount: EUR, scale 2") @summary("pay {amount} to {to}")
forbid (principal, action == Action::"pay", resource)
when { context.amount > 50000 };

@id("force-push") @oversight("on-call")
forbid (principal, action == Action::"tool.Bash", resource)
when { context.command like "*--force*" };

@id("database-writes") @oversight("on-call")
forbid (principal, action == Action::"sql", resource);

@id("budget-raises") @oversight("finance")
forbid (principal, action == Action::"quota.raise", resource);
