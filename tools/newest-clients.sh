#!/usr/bin/env bash
# Pins the newest versions of the coding agents that `make clients` runs. Run it from the repository root.
set -euo pipefail
cd test/clients/testdata/agents

pin() { # SECTION NAME VERSION
	jq --arg section "$1" --arg name "$2" --arg version "$3" '.[$section][$name] = $version' package.json >package.json.new
	mv package.json.new package.json
}

newest() { npm view "$1" version; }

gemini=$(newest @google/gemini-cli)
claude=$(newest @anthropic-ai/claude-code)
copilot=$(newest @github/copilot)
codex=$(newest @openai/codex)
opencode=$(newest opencode-ai)

pin dependencies @google/gemini-cli "$gemini"
for arch in arm64 x64; do
	pin optionalDependencies "@anthropic-ai/claude-code-linux-$arch" "$claude"
	pin optionalDependencies "@github/copilot-linux-$arch" "$copilot"
	pin optionalDependencies "codex-linux-$arch" "npm:@openai/codex@$codex-linux-$arch"
	pin optionalDependencies "opencode-linux-$arch" "$opencode"
done
npm install --package-lock-only --ignore-scripts --no-audit --no-fund
echo "Claude Code $claude, Codex $codex, Copilot CLI $copilot, Gemini CLI $gemini, opencode $opencode"
