// Local work runs. The agent's owner confirms what is not listed, and a second person (the chain
// "tools") approves what is dangerous. The rules see only the call's input: an agent that can edit
// files and run tests can run any code. Use a sandbox to contain it. To see what the rules see, run:
//   creto policy explain tool.Bash tools --dir policy --params '{"command": "git push -f"}'

@id("destructive-git")
@oversight("tools")
@reason("It force-pushes, changes or bypasses branch protection, or deletes a remote branch or repository.")
forbid (principal, action in Action::"tool", resource)
when { context has parsed && context.parsed.effects.containsAny(["git-delete-remote", "git-force-push"]) }
unless { principal in Group::"supervision/sandbox" };

@id("delete-outside-project")
@oversight("tools")
@reason("It deletes files that appear to be outside the project.")
forbid (principal, action in Action::"tool", resource)
when { context has parsed && context.parsed.effects.contains("delete-outside") }
unless { principal in Group::"supervision/sandbox" };

@id("infrastructure-and-data")
@oversight("tools")
@reason("It can destroy infrastructure or stored data.")
forbid (principal, action in [Action::"tool", Action::"mcp"], resource)
when {
  context has parsed && action in Action::"tool" &&
  context.parsed.effects.containsAny(["data-destroy", "destructive-verb", "infrastructure-destroy"]) ||
  context has mcp_parsed && action in Action::"mcp" && context.mcp_parsed.effects.contains("destructive-verb")
};

@id("publishing")
@oversight("tools")
@reason("It publishes or withdraws a package, an image or a release, or makes code public.")
forbid (principal, action in Action::"tool", resource)
when { context has parsed && context.parsed.effects.contains("publish") };

@id("downloaded-code")
@oversight("tools")
@reason("It downloads a script and runs it.")
forbid (principal, action in Action::"tool", resource)
when { context has parsed && context.parsed.effects.contains("download-run") }
unless { principal in Group::"supervision/sandbox" };

@id("supervision")
@oversight("tools")
@reason("It approves a request, or changes the agent's supervision or settings.")
forbid (principal, action in Action::"tool", resource)
when { context has parsed && context.parsed.effects.containsAny(["agent-settings", "supervision-change"]) };

@id("unchecked-command")
@oversight("tools")
@reason("Creto could not check the command for dangerous parts, usually because of its size.")
forbid (principal, action in [Action::"tool.Bash", Action::"tool.PowerShell"], resource)
unless { context has parsed && !context.parsed.effects.contains("exceeds-limit") };

// In a run (creto run --sandbox), the sandbox node asks about each push, however the agent started it.
// own_branches means that the push changes only branches below agent/ that the run has created.
@id("run-push")
@oversight("tools")
@reason("It changes a tag, or a branch other than the run's own below agent/, or it may publish a credential or other private data.")
forbid (principal in Group::"supervision/sandbox", action == Action::"git.push", resource)
unless { context has own_branches && context.own_branches };

// The owner confirms the calls that match the remaining rules.

@id("local-loss")
@oversight("owner")
@reason("It can discard uncommitted work or data files, or change files outside the project.")
forbid (principal, action in Action::"tool", resource)
when { context has parsed && context.parsed.effects.containsAny(["delete-maybe-outside", "git-discard", "local-delete"]) }
unless { principal in Group::"supervision/sandbox" };

// Pushes, installs and most network calls are left out on purpose. A command that a wrapper such as
// npx runs must be listed too. Adding an entry never skips the rules above.
@id("unlisted-command")
@oversight("owner")
@reason("It runs a command that the policy does not list, or that Creto cannot fully read.")
forbid (principal, action == Action::"tool.Bash", resource)
unless {
  context has parsed && context.parsed.understood && !context.parsed.effects.containsAny(["other-remote", "other-task"]) &&
  (context.parsed has directory || !context.parsed.commands.contains("git fetch")) &&
  [
    // Go and Rust. Builds and tests run the project's code.
    "go build", "go doc", "go fmt", "go generate", "go list", "go mod tidy", "go test", "go version",
    "go vet", "gofmt", "goimports", "golangci-lint", "staticcheck", "cargo", "cargo bench", "cargo build",
    "cargo check", "cargo clippy", "cargo doc", "cargo fmt", "cargo nextest", "cargo test", "cargo tree",
    "rustfmt",

    // Python.
    "black", "flake8", "isort", "mypy", "pylint", "pyright", "pytest", "ruff check", "ruff format", "tox",
    "pip list", "pip show", "poetry run", "uv run", "python -m json.tool", "python -m mypy", "python -m pytest",
    "python -m unittest", "python3 -m json.tool", "python3 -m mypy", "python3 -m pytest", "python3 -m unittest",
    "python -m py_compile", "python3 -m py_compile", ".venv/bin/mypy", ".venv/bin/pytest", ".venv/bin/ruff check",

    // JavaScript.
    "biome", "eslint", "jest", "prettier", "tsc", "vitest", "npx", "pnpm exec", "bun test", "npm ls",
    "npm test", "npm run build", "npm run format", "npm run lint", "npm run test", "npm run test:unit",
    "npm run typecheck", "pnpm run build", "pnpm run format", "pnpm run lint", "pnpm run test",
    "pnpm run typecheck", "pnpm build", "pnpm format", "pnpm lint", "pnpm test", "pnpm typecheck", "yarn build",
    "yarn format", "yarn lint", "yarn test", "yarn typecheck",

    // Java and .NET.
    "mvn clean", "mvn compile", "mvn package", "mvn test", "mvn verify", "./mvnw clean", "./mvnw compile",
    "./mvnw package", "./mvnw test", "./mvnw verify", "gradle build", "gradle check", "gradle clean",
    "gradle test", "./gradlew build", "./gradlew check", "./gradlew clean", "./gradlew test", "javac",
    "mvn dependency:tree", "./gradlew spotlessApply", "dotnet build", "dotnet clean", "dotnet format", "dotnet test",

    // Task runners. "mise" covers only its tasks that build, check, format, lint and test.
    "make", "make build", "make check", "make clean", "make fmt", "make generate", "make lint", "make test",
    "just build", "just lint", "just test", "mise",

    // Infrastructure, without changing it.
    "docker build", "docker compose build", "docker compose logs", "docker compose ps", "docker images",
    "docker logs", "docker ps", "helm lint", "helm list", "helm template", "kubectl describe", "kubectl get",
    "kubectl logs", "terraform fmt", "terraform validate", "shellcheck",

    // Local git, fetching from a named remote, and reading GitHub.
    "git count-objects", "git fetch",
    "git add", "git blame", "git branch", "git cat-file", "git check-ignore", "git checkout", "git cherry-pick",
    "git commit", "git describe", "git diff", "git fsck", "git grep", "git log", "git ls-files", "git ls-tree",
    "git merge", "git merge-base", "git mv", "git rebase", "git reflog", "git remote", "git reset",
    "git restore", "git rev-list", "git rev-parse", "git revert", "git rm", "git shortlog", "git show",
    "git stash", "git stash apply", "git stash list", "git stash pop", "git stash push", "git stash show",
    "git status", "git switch", "git tag", "git worktree add", "git worktree list", "gh issue list",
    "gh issue view", "gh pr checks", "gh pr diff", "gh pr list", "gh pr status", "gh pr view",
    "gh release list", "gh release view", "gh repo view", "gh run list", "gh run view", "gh run watch",

    // Files and the shell. sed is understood only if it prints, deletes lines or substitutes.
    "[", "basename", "cat", "cd", "chmod", "cmp", "comm", "cp", "cut", "date", "df", "diff", "dirname", "du",
    "echo", "export", "false", "file", "find", "grep", "head", "jq", "ls", "mkdir", "mv", "nl", "printf", "pwd",
    "readlink", "realpath", "rg", "rm", "rmdir", "sed", "sha256sum", "sleep", "sort", "stat", "tail", "tee",
    "test", "timeout", "touch", "tr", "tree", "true", "uname", "uniq", "wc", "which", "whoami",

    // Variables that a command can set.
    "CGO_ENABLED=", "CI=", "GOARCH=", "GOOS=", "LC_ALL=", "NODE_ENV=", "NO_COLOR=", "PYTHONPATH=",
    "RUST_BACKTRACE=", "RUST_LOG=", "TZ="
  ].containsAll(context.parsed.commands)
}
// GET requests with "gh api", and commands such as "node --version".
unless { context has parsed && context.parsed.effects.containsAny(["github-read", "version-only"]) }
unless { principal in Group::"supervision/sandbox" };
