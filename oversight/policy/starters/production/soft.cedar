// Any environment that is not listed counts as production.
@id("production-changes")
@oversight("production")
forbid (principal, action in Action::"change", resource)
unless { context has environment && ["development", "staging"].contains(context.environment) };
