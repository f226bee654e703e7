# Run with: creto policy test
tests:
  - name: model calls are allowed
    operation: inference.reserve
    resource: tools
    expect: allow

  - name: usage is allowed
    operation: usage
    resource: tools
    expect: allow

  - name: planning is allowed
    operation: tool.TodoWrite
    resource: tools
    expect: allow

  - name: reading is allowed
    operation: tool.Read
    resource: tools
    parameters: {file_path: "/home/ada/app/main.go"}
    expect: allow

  - name: editing is allowed
    operation: tool.Edit
    resource: tools
    parameters: {file_path: "/home/ada/app/main.go", old_string: "a", new_string: "b"}
    expect: allow

  - name: a patch is allowed
    operation: tool.apply_patch
    resource: tools
    parameters: {command: "*** Begin Patch\n*** Delete File: old.go\n*** End Patch"}
    expect: allow

  - name: writing a plan is allowed
    operation: tool.Write
    resource: tools
    parameters: {file_path: "/home/ada/.claude/plans/plan.md"}
    expect: allow

  - name: searching is allowed
    operation: tool.Bash
    resource: tools
    parameters: {command: "rg -n TODO src | head -20; sed -n '1,80p' main.go"}
    expect: allow

  - name: testing is allowed
    operation: tool.Bash
    resource: tools
    parameters: {command: "cd app && CI=1 go test ./... 2>&1 | tail"}
    expect: allow

  - name: committing is allowed
    operation: tool.Bash
    resource: tools
    parameters: {command: "git status && git add -A && git commit -m \"$(cat <<'EOF'\nFix it\nEOF\n)\""}
    expect: allow

  - name: a push needs approval
    operation: tool.Bash
    resource: tools
    parameters: {command: "git push origin main"}
    expect: approval
    rules: [unlisted-command]

  - name: a forced push needs approval
    operation: tool.Bash
    resource: tools
    parameters: {command: "git push --force"}
    expect: approval
    rules: [destructive-git, unlisted-command]

  - name: a plus sign forces a push too
    operation: tool.Bash
    resource: tools
    parameters: {command: "git push origin +main"}
    expect: approval
    rules: [destructive-git, unlisted-command]

  - name: one unlisted program is enough
    operation: tool.Bash
    resource: tools
    parameters: {command: "ls && rm -rf build"}
    expect: approval
    rules: [unlisted-command]

  - name: a substitution needs approval
    operation: tool.Bash
    resource: tools
    parameters: {command: "echo $(git push)"}
    expect: approval
    rules: [unlisted-command]

  - name: a nested shell needs approval
    operation: tool.Bash
    resource: tools
    parameters: {command: "sh -c ls"}
    expect: approval
    rules: [unlisted-command]

  - name: a wrapper does not hide a program
    operation: tool.Bash
    resource: tools
    parameters: {command: "timeout 5 git push"}
    expect: approval
    rules: [unlisted-command]

  - name: an unlisted variable needs approval
    operation: tool.Bash
    resource: tools
    parameters: {command: "PATH=. ls"}
    expect: approval
    rules: [unlisted-command]

  - name: configuring git needs approval
    operation: tool.Bash
    resource: tools
    parameters: {command: "git -c core.pager=./x log"}
    expect: approval
    rules: [unlisted-command]

  - name: an option that runs a program needs approval
    operation: tool.Bash
    resource: tools
    parameters: {command: "find . -exec ./x {} +"}
    expect: approval
    rules: [unlisted-command]

  - name: a syntax error needs approval
    operation: tool.Bash
    resource: tools
    parameters: {command: "echo 'unclosed"}
    expect: approval
    rules: [unlisted-command]

  - name: reading a secret needs approval
    operation: tool.Bash
    resource: tools
    parameters: {command: "cat app/.env"}
    expect: approval
    rules: [secret-files]

  - name: a redirection into .git needs approval
    operation: tool.Bash
    resource: tools
    parameters: {command: "echo x >> .git/config"}
    expect: approval
    rules: [protected-files]

  - name: changing the agent's settings needs approval
    operation: tool.Write
    resource: tools
    parameters: {file_path: "/home/ada/.claude/settings.json"}
    expect: approval
    rules: [agent-settings, protected-files]

  - name: an unlisted tool needs approval
    operation: tool.WebFetch
    resource: tools
    parameters: {url: "https://example.com"}
    expect: approval
    rules: [unlisted-tool]

  - name: Claude Code can return its answer as JSON
    operation: tool.StructuredOutput
    resource: tools
    parameters: {passed: true}
    expect: allow

  - name: Codex can track its goal
    operation: tool.update_goal
    resource: tools
    parameters: {status: complete}
    expect: allow

  - name: a run's command starts
    run: true
    operation: run.command
    resource: tools
    parameters: {argv: [claude]}
    expect: allow

  - name: a run asks about the push, not about its command
    run: true
    operation: tool.Bash
    resource: tools
    parameters: {command: "git push --force origin main"}
    expect: allow

  - name: a run pushes its own branch
    run: true
    operation: git.push
    resource: tools
    parameters: {own_branches: true}
    expect: allow

  - name: any other push of a run needs approval
    run: true
    operation: git.push
    resource: tools
    parameters: {own_branches: false}
    expect: approval
    rules: [run-push]

  - name: a sub-agent in the cloud needs approval
    operation: tool.Agent
    resource: tools
    parameters: {prompt: "Fix it", isolation: remote}
    expect: approval
    rules: [remote-agent]
