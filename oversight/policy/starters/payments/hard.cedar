// Allow whatever an agent's delegation allows, except for what is forbidden below.
@id("permit")
permit (principal, action, resource);

// A payment has an amount in cents and a currency. Without them it is denied.
@id("positive-amounts")
forbid (principal, action == Action::"pay", resource)
when { context.amount <= 0 };

// The limits are in euros, so they say nothing about other currencies.
@id("euros-only")
forbid (principal, action == Action::"pay", resource)
unless { context.currency == "EUR" };

@id("at-most-100000-euros")
forbid (principal, action == Action::"pay", resource)
when { context.amount > 10000000 };

// Without this rule, any person with a key could replace the policy in a tenant that is not strict.
// The tenant's authority can always publish.
@id("only-tenant-admins-publish")
forbid (principal, action == Action::"policy.publish", resource)
unless { context has roles && context.roles.contains("tenant-admin") };
