// Allow whatever an agent's delegation allows, except for what is forbidden below.
@id("permit")
permit (principal, action, resource);

// A tool call is the action mcp.SERVER.TOOL, and its arguments are the context. This rule compares
// text, so it catches mistakes but not links or other names for the same file.
@id("no-secret-files")
forbid (principal, action in Action::"mcp.files", resource)
when { context has path && (context.path like "*.env*" || context.path like "*.ssh*") };

// Without this rule, any person with a key could replace the policy in a tenant that is not strict.
// The tenant's authority can always publish.
@id("only-tenant-admins-publish")
forbid (principal, action == Action::"policy.publish", resource)
unless { context has roles && context.roles.contains("tenant-admin") };
