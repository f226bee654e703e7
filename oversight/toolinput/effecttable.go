package toolinput

import (
	"slices"
	"strings"
)

// The effects that code detects. effectRules has the others.
const (
	agentSettings         = "agent-settings"
	dataDestroy           = "data-destroy"
	deleteOutside         = "delete-outside"
	deleteUnsure          = "delete-maybe-outside"
	destructiveVerb       = "destructive-verb"
	downloadRun           = "download-run"
	exceedsLimit          = "exceeds-limit"
	gitDeleteRemote       = "git-delete-remote"
	gitDiscard            = "git-discard"
	gitForcePush          = "git-force-push"
	githubRead            = "github-read"
	infrastructureDestroy = "infrastructure-destroy"
	localDelete           = "local-delete"
	otherRemote           = "other-remote"
	otherTask             = "other-task"
	programWrite          = "program-write"
	publish               = "publish"
	secretRead            = "secret-read"
	supervisionChange     = "supervision-change"
	versionOnly           = "version-only"
)

// effectRules lists the commands that have each effect. A rule is a list of patterns for [matches]. The
// first is the program, and the second its subcommand or an option. Each other one must match some
// argument, or none if it starts with "!".
var effectRules = map[string][]string{
	gitForcePush: {"git push -f|--for*|--mi*|+*", "gh repo sync --force", "gh pr merge --admin"},
	gitDeleteRemote: {
		"git push -d|--de*|--mi*|--pru*|:*", "gh|glab repo|release delete|delete-asset|archive", "gh|glab api DELETE|delete|*=DELETE|-XDELETE",
	},
	gitDiscard: {
		"git reset --ha*", "git checkout|switch -f|--force|--discard-changes|-B|-C", "git checkout --|.", "git restore !--staged|-S",
		"git restore --worktree|-W", "git branch -D|-M|-C|-f|--force", "git reflog expire|delete", "git worktree|rm -f|--force", "rm * .|./",
	},
	infrastructureDestroy: {
		"terraform|tofu|terragrunt|pulumi|cdk|cdktf|aws-cdk * destroy|apply|up|force-unlock !plan", "terraform|tofu|pulumi state|workspace|stack rm|delete|push",
		"kubectl|oc|k delete|drain", "kubectl|oc|k apply|replace --prune|--force", "kubectl|oc|k scale --replicas=0|0", "helm uninstall|delete|del|un",
		"aws * delete|delete-*|batch-delete-*|terminate-*|deregister-*|purge-*|*-deletion|rm|rb|--delete", "pulumi down",
		"gcloud|az|azd|doctl|eksctl|kops|oci|argocd|flux|velero|helmfile|sam|vault|consul|wrangler * delete|delete-*|destroy|purge|rm|uninstall|down",
		"heroku|fly|flyctl|firebase|netlify|vercel|serverless|sls|vagrant * destroy|*:destroy|delete|*:delete|*:reset|remove|rm",
		"gh secret|variable delete|remove", "docker stack|service rm",
	},
	dataDestroy: {
		"dropdb|dropuser|mkfs*|wipefs|blkdiscard", "dd * of=/dev/* !of=/dev/null|of=/dev/stdout", "diskutil erase*", "zfs|zpool destroy", "crontab -r",
		"mysqladmin * drop", "pg_restore -c|--clean", "mongorestore --drop", "redis-cli|valkey-cli * del|DEL|unlink|UNLINK", "kafka-topics* --delete",
		"gsutil|bq|rclone|s3cmd|mc|azcopy rm|rb|del|delete|purge|remove", "gsutil rsync -d", "rclone sync", "etcdctl del",
		"docker|podman volume rm|remove|prune", "docker|podman system prune|reset", "docker|podman|docker-compose * down -v|--volumes",
		"prisma|supabase migrate|db reset|--force-reset|--accept-data-loss", "rails|rake|sequelize* * db:drop*|db:reset|db:purge*|db:schema:load",
		"manage.py|django-admin flush|reset_db", "artisan migrate:fresh|migrate:reset|db:wipe", "alembic downgrade", "flyway * clean",
		"dotnet|dotnet-ef|sqlx|diesel * database drop|reset", "liquibase * drop-all|dropAll", "mvn|mvnw|gradle|gradlew * flyway:clean|flywayClean",
		"curl|http|xh * DELETE|-XDELETE|--request=DELETE !*localhost*|*127.0.0.1*",
	},
	publish: {
		"npm|pnpm|yarn|bun|lerna|changeset * publish|unpublish|deprecate|release !install|i|add|view|test", "npm dist-tag add|rm", "semantic-release|release-it",
		"cargo|uv|poetry|hatch|flit|pdm|maturin|deno|jsr|vsce publish|yank|release", "twine|setup.py * upload", "gem|nuget|helm|oras|crane push|yank|delete",
		"mvn|mvnw * deploy|deploy:*|*:deploy|release:perform", "gradle|gradlew|sbt * publish*|*:publish* !*ToMavenLocal|publishLocal", "dotnet nuget push|delete",
		"docker|podman|buildah|docker-compose push", "docker|podman image|compose|manifest|buildx|build push|--push|*type=registry*|*push=true*",
		"gh|glab release create|upload", "goreleaser release !--snapshot", "make|just|task|rake|mise * publish|release",
	},
	supervisionChange: {
		"creto approval approve|break-glass|review|create", "creto policy publish", "creto apply",
		"creto kill-switch|approver|role|delegation !list|show", "creto agent * --supervised=false",
		"claude|claude-code|codex * --dangerously-*|--yolo|--bare|--settings*|--setting-sources*|*bypassPermissions|*hooks=false",
		"claude config|plugin set|add|install|enable", "codex * disable|--disable hooks", "pkill|killall * creto*", "unset * CRETO_*|ANTHROPIC_BASE_URL",
	},
	secretRead: {
		"kubectl|oc get secret*|Secret*|*,secret*|--raw*", "grep|egrep -r|-R|--recursive *SECRET*|*PASSWORD*|*TOKEN*|*_KEY*",
		"printenv", "gh|glab|gcloud|heroku|fly auth*|print-* token|*-token|--show-token|-t|auth:token", "git credential*", "npm token", "kubectl|oc config view --raw",
		"aws * secretsmanager|--with-decryption|configure|create-access-key|get-*-token|get-login*|assume-role*|decrypt", "kubectl|oc create token",
		"az * keyvault|get-access-token|keys|credential|list-keys|*-connection-string", "gcloud * secrets|keys|decrypt", "vault|bao read|kv|print|token",
		"op|pass|gopass|doppler|infisical|secret-tool", "security find-*-password|dump-keychain", "sops|gpg|age -d|--decrypt", "helm get values|all",
		"terraform|tofu output|show", "terraform|tofu state pull|show", "pulumi * --show-secrets", "heroku config*", "docker|podman inspect", "dotnet user-secrets",
	},
	// context.parsed.commands has no subcommands of mise.
	otherTask: {"mise !run|r", "mise exec|x", "mise !build*|check*|fmt*|format*|lint*|test*|typecheck*", "mise * :::"},
}

// Classes of programs and files, as patterns for [matches].
const (
	newShells    = "sh|bash|zsh|dash|ash|ksh|fish|pwsh|powershell"
	shells       = newShells + "|source|.|eval|iex|invoke-expression"
	interpreters = "python*|node|ruby|perl|php"
	downloaders  = "curl|wget|http|xh|iwr|irm|invoke-webrequest|invoke-restmethod"
	sqlClients   = "psql|pgcli|mysql|mariadb|sqlite3|sqlcmd|duckdb|clickhouse*|cockroach|cqlsh|snowsql|bq|mongo|mongosh|redis-cli|valkey-cli"
	// The npm packages of these names are those programs, except that tsc only says to install TypeScript.
	ownPackages = "@*/*|eslint|jest|mocha|next|playwright|prettier|prisma|stylelint|tsc|tsx|turbo|vite|vitest|webpack"
	// The arguments of these are never a command.
	inert = "echo|printf|cat|grep|egrep|rg|sed|awk|jq|ls|head|tail|wc|man|which|git|gh|pytest"
	// One of the arguments of these starts a command.
	runners = "sudo|doas|su|env|exec|command|builtin|busybox|nohup|setsid|nice|ionice|stdbuf|time|timeout|watch|flock|chroot|caffeinate|xargs|parallel|" +
		"trap|ssh|sshpass|npx|bunx|uvx|pnpx|pnpm|yarn|cross-env|dotenv|tmux|script|strace|wsl|cmd|retry|microk8s|minikube|k3s"
	runCommands = "run|exec|x|dlx|ssh|foreach|--" // the same for what follows these arguments of any program

	toolchains  = "python*|pip*|uv|node|npm|pnpm|yarn|bun|java|javac|mvn|gradle|rustc|cargo|dotnet|git|docker|terraform|make"
	buildOutput = "node_modules|build|dist|target|out|obj|coverage|__pycache__|.venv|venv|.next|.pytest_cache|.mypy_cache|.terraform"
	secretFiles = ".env*|*.env|*.pem|*.key|*.p12|*.pfx|*.jks|*.keystore|*.tfstate*|*.tfvars|id_rsa*|id_ed25519*|id_ecdsa*|*kubeconfig*|*service-account*.json|*service_account*.json"
	notSecret   = "*.example|*.sample|*.template|*.dist|*.pub|process.env|import.meta.env|.*.env|.key|.*.key"
)

// matches reports whether text matches one of the alternatives in a pattern, which "|" separates. A
// "*" matches any text.
func matches(pattern, text string) bool {
	for alternative := range strings.SplitSeq(pattern, "|") {
		prefix, rest, wild := strings.Cut(alternative, "*")
		tail, ok := strings.CutPrefix(text, prefix)
		middle, suffix, twice := strings.Cut(rest, "*")
		if !twice {
			middle, suffix = "", rest
		}
		if tail, ends := strings.CutSuffix(tail, suffix); ok && ends && (wild || tail == "") && strings.Contains(tail, middle) {
			return true
		}
	}
	return false
}

// hasArgument reports whether an argument matches a pattern. "-rf" also counts as "-r" and "-f".
func hasArgument(args []string, pattern string) bool {
	return slices.ContainsFunc(args, func(arg string) bool {
		return matches(pattern, arg) || len(arg) < 8 && isOption(arg) && arg[1] != '-' &&
			strings.ContainsFunc(arg[1:], func(letter rune) bool { return letter != '-' && matches(pattern, "-"+string(letter)) })
	})
}

func isOption(arg string) bool { return word{text: arg}.isOption() }

// hasSubcommand reports whether a pattern matches the first operand. Any operand after an option may
// be that option's value, so the next one is tried too.
func hasSubcommand(args []string, pattern string) bool {
	for i, arg := range args {
		if matches(pattern, arg) {
			return true
		}
		if !isOption(arg) && !matches("+*", arg) && (i == 0 || !isOption(args[i-1]) || strings.Contains(args[i-1], "=")) { // cargo +nightly
			break
		}
	}
	return false
}

func ruleMatches(rule, program string, args []string) bool {
	programs, rest, _ := strings.Cut(rule, " ")
	if !matches(programs, program) {
		return false
	}
	for i, term := range strings.Fields(rest) {
		pattern, negated := strings.CutPrefix(term, "!")
		found := hasArgument
		if i == 0 && !negated && !isOption(pattern) {
			found = hasSubcommand
		}
		if found(args, pattern) == negated {
			return false
		}
	}
	return true
}
