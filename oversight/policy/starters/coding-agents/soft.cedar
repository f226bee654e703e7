// A tool call needs approval unless this file lists it. The rules see only the call's input: an agent
// that can edit files and run tests can run any code. Use a sandbox to contain it.
// To see what the rules see, run:
//   creto policy explain tool.Bash tools --dir policy --params '{"command": "git status"}'

@id("unlisted-command")
@oversight("tools")
@reason("It runs a command that the policy does not list, or that Creto cannot fully read.")
forbid (principal, action == Action::"tool.Bash", resource)
unless {
  context has parsed && context.parsed.understood &&
  [
    // Build and test. These run the project's code. Keep only those that you use.
    "cargo build", "cargo check", "cargo clippy", "cargo fmt", "cargo test",
    "go build", "go doc", "go fmt", "go list", "go test", "go version", "go vet",
    "make", "make build", "make check", "make lint", "make test",
    "npm run build", "npm run lint", "npm run test", "npm run typecheck", "npm test",
    "pytest", "python -m pytest", "python3 -m pytest", "ruff check", "ruff format",

    // Variables that a command can set.
    "CGO_ENABLED=", "CI=", "LC_ALL=", "NO_COLOR=", "RUST_BACKTRACE=",

    // Read and search.
    "basename", "cat", "cmp", "cut", "diff", "dirname", "du", "file", "find", "grep", "head", "jq",
    "ls", "nl", "pwd", "realpath", "rg", "sort", "stat", "tail", "tr", "tree", "uniq", "wc", "which",

    // Edit. sed is understood only if its script prints, deletes lines or substitutes.
    "mkdir", "sed", "tee", "touch",

    // Git, without the network.
    "git add", "git blame", "git branch", "git commit", "git diff", "git grep", "git log",
    "git ls-files", "git merge-base", "git remote", "git rev-parse", "git show", "git status",

    // The shell. A command that timeout runs must be listed too.
    "[", "cd", "echo", "false", "printf", "sleep", "test", "timeout", "true"
  ].containsAll(context.parsed.commands)
}
unless { // run-push decides
  principal in Group::"supervision/sandbox" &&
  context has parsed && context.parsed.understood && context.parsed.commands == ["git push"]
};

// This applies even if you add "git push" to the list above. --force includes -f and +REF.
@id("destructive-git")
@oversight("tools")
@reason("It force-pushes, or deletes or overwrites a branch.")
forbid (principal, action == Action::"tool.Bash", resource)
when {
  context has parsed && context.parsed.understood &&
  context.parsed.flags.containsAny([
    "git branch --delete", "git branch --force", "git branch --move",
    "git push --delete", "git push --force"
  ])
}
unless { principal in Group::"supervision/sandbox" };

// In a run (creto run --sandbox), the sandbox node asks about each push, however the agent started it.
// own_branches means that the push changes only branches below agent/ that the run has created.
@id("run-push")
@oversight("tools")
@reason("It changes a tag, or a branch other than the run's own below agent/, or it may publish a credential or other private data.")
forbid (principal in Group::"supervision/sandbox", action == Action::"git.push", resource)
unless { context has own_branches && context.own_branches };

// Copilot CLI keeps its plans beside its settings, so protected-files cannot list them by name.
@id("agent-settings")
@oversight("tools")
@reason("It changes the settings or hooks of a coding agent.")
forbid (principal, action in Action::"tool", resource)
when { context has parsed && context.parsed has effects && context.parsed.effects.contains("agent-settings") };

@id("remote-agent")
@oversight("tools")
@reason("It starts a sub-agent in the vendor's cloud, where no hook checks its calls.")
forbid (principal, action in [Action::"tool.Agent", Action::"tool.Task"], resource)
when { context has isolation && context.isolation == "remote" };

// Names are the elements of a path, in lower case. "/etc" is a directory directly below the root.
// "secret-read" adds patterns such as .env.* and *.pem, and searches of a home directory. A recursive
// search of the project can still print a secret.
@id("secret-files")
@oversight("tools")
@reason("It may read credentials.")
forbid (principal, action in Action::"tool", resource)
when {
  context has parsed && context.parsed.understood && (
    context.parsed.names.containsAny([
      ".aws", ".azure", ".config", ".docker", ".gnupg", ".kube", ".ssh", ".terraform.d", "keychains",
      ".env", ".env.development", ".env.local", ".env.production", ".env.staging", ".dev.vars",
      ".claude.json", ".git-credentials", ".my.cnf", ".netrc", ".npmrc", ".pgpass", ".pypirc",
      ".s3cfg", ".terraformrc", ".vault-token", ".bash_history", ".zsh_history", "nuget.config",
      ".credentials.json", "auth.json", "credentials.json", "credentials.toml", "login.json",
      "secrets.json", "secrets.yaml", "secrets.yml", "/proc", "environ", "/run"
    ]) ||
    context.parsed.names.containsAll([".local", "state"]) || // Creto's login
    context.parsed.names.containsAll(["/var", "run"]) || // tokens of workloads
    context.parsed.names.containsAll(["/etc", "shadow"]) ||
    context.parsed.names.containsAll([".cargo", "credentials"]) ||
    context.parsed.names.containsAll([".m2", "settings.xml"]) ||
    context.parsed.names.containsAll([".gradle", "gradle.properties"]) ||
    context.parsed has effects && context.parsed.effects.contains("secret-read")
  )
};

// Other edits run, also outside the project. .claude/worktrees and /usr/src count as projects.
@id("protected-files")
@oversight("tools")
@reason("It changes a file that configures the agent, git, CI, the shell or the system.")
forbid (principal, action in Action::"tool", resource)
when {
  context has parsed && context.parsed.understood && (
    context.parsed.write_names.containsAny([
      ".claude", ".claude.json", ".codex", ".mcp.json", ".git", ".gitconfig", ".githooks", ".husky",
      ".circleci", ".gitlab-ci.yml", ".pre-commit-config.yaml", "jenkinsfile",
      ".bash_login", ".bash_profile", ".bashrc", ".envrc", ".local", ".profile",
      ".zlogin", ".zprofile", ".zshenv", ".zshrc", "launchagents",
      "/bin", "/dev", "/etc", "/lib", "/library", "/sbin", "/sys", "/usr"
    ]) ||
    context.parsed.write_names.containsAll([".github", "workflows"]) ||
    context.parsed has effects && context.parsed.effects.contains("program-write") // as in ~/bin
  )
}
unless { // Claude Code's plan mode
  action in [Action::"tool.Edit", Action::"tool.Write"] && context has file_path &&
  context.file_path like "*/.claude/plans/*.md" && !(context.file_path like "*..*")
};

// Web access, MCP tools and tools that a client adds later are all unlisted.
@id("unlisted-tool")
@oversight("tools")
@reason("It uses a tool that the policy does not list.")
forbid (principal, action in [Action::"tool", Action::"mcp"], resource)
unless { action == Action::"tool.Bash" }
unless {
  action in [
    Action::"tool.Edit", Action::"tool.Glob", Action::"tool.Grep", Action::"tool.MultiEdit",
    Action::"tool.NotebookEdit", Action::"tool.Read", Action::"tool.Write",
    Action::"tool.apply_patch", Action::"tool.view_image"
  ] && context has parsed && context.parsed.understood
}
unless {
  [
    // Claude Code plans, asks and delegates with these. A sub-agent's calls are checked too.
    Action::"tool.Agent", Action::"tool.AskUserQuestion", Action::"tool.BashOutput",
    Action::"tool.EnterPlanMode", Action::"tool.ExitPlanMode", Action::"tool.KillShell",
    Action::"tool.ListAgents", Action::"tool.ReportFindings", Action::"tool.ScheduleWakeup",
    Action::"tool.Skill", Action::"tool.StructuredOutput", Action::"tool.Task",
    Action::"tool.TaskCreate", Action::"tool.TaskGet", Action::"tool.TaskList",
    Action::"tool.TaskOutput", Action::"tool.TaskStop", Action::"tool.TaskUpdate",
    Action::"tool.TodoWrite", Action::"tool.ToolSearch",

    // Codex does so with these.
    Action::"tool.clockcurr_time", Action::"tool.clocksleep",
    Action::"tool.collaborationfollowup_task", Action::"tool.collaborationinterrupt_agent",
    Action::"tool.collaborationlist_agents", Action::"tool.collaborationsend_message",
    Action::"tool.collaborationspawn_agent", Action::"tool.collaborationwait_agent",
    Action::"tool.create_goal", Action::"tool.get_goal", Action::"tool.update_goal",
    Action::"tool.list_agent_models", Action::"tool.list_mcp_resource_templates",
    Action::"tool.list_mcp_resources",
    Action::"tool.request_user_input", Action::"tool.request_user_input_async",
    Action::"tool.send_message_to_user_async", Action::"tool.update_plan"
  ].contains(action)
};
