@id("permit")
permit (principal, action, resource);

@id("no-secret-files")
forbid (principal, action == Action::"tool.Bash", resource)
when { context.command like "*.env*" };

@id("only-tenant-admins-publish")
forbid (principal, action == Action::"policy.publish", resource)
unless { context has roles && context.roles.contains("tenant-admin") };
