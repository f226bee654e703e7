// Allow whatever an agent's delegation allows, except for what is forbidden below.
@id("permit")
permit (principal, action, resource);

// A change is an operation such as change.deploy or change.migrate, with an environment parameter.
@id("no-sub-agents-in-production")
forbid (principal, action in Action::"change", resource)
when { context.chain_depth > 0 }
unless { context has environment && ["development", "staging"].contains(context.environment) };

// Without this rule, any person with a key could replace the policy in a tenant that is not strict.
// The tenant's authority can always publish.
@id("only-tenant-admins-publish")
forbid (principal, action == Action::"policy.publish", resource)
unless { context has roles && context.roles.contains("tenant-admin") };
