// Allow whatever an agent's delegation allows, including model calls and usage. soft.cedar sends
// tool calls to a person unless it lists them.
@id("permit")
permit (principal, action, resource);

// Without this rule, any person with a key could replace the policy in a tenant that is not strict.
// The tenant's authority can always publish.
@id("only-tenant-admins-publish")
forbid (principal, action == Action::"policy.publish", resource)
unless { context has roles && context.roles.contains("tenant-admin") };
