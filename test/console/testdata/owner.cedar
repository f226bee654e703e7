@id("unlisted-command") @oversight("owner") @reason("this command is not routine")
forbid (principal, action == Action::"tool.Bash", resource)
unless {
  context has parsed && context.parsed.understood &&
  [
    "[", "cd", // not "npm install"
    "ls", "cat"
  ].containsAll(context.parsed.commands)
};

@id("secret-files") @oversight("owner")
forbid (principal, action in Action::"tool", resource)
when { context has parsed && context.parsed.understood && context.parsed.names.contains(".env") };

@id("unlisted-tool") @oversight("owner")
forbid (principal, action in [Action::"tool", Action::"mcp"], resource)
unless { [Action::"tool.Bash", Action::"tool.Edit"].contains(action) };

@id("edits") @oversight("routine")
forbid (principal, action == Action::"tool.Edit", resource);

@id("refunds") @oversight("refunds")
forbid (principal, action == Action::"refund", resource is Resource);
