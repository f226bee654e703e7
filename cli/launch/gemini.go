package launch

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
)

const maxGeminiSettings = 16 << 20

// geminiAuthTypes has the authentication type in which Gemini CLI calls each platform with a key.
var geminiAuthTypes = map[string]string{gemini: "gemini-api-key", vertex: "vertex-ai"}

// geminiSelectedType finds security.auth.selectedType in a settings file, which can have comments.
var geminiSelectedType = regexp.MustCompile(`(?m)^(?:[^/\n]|/[^/\n]|://)*?"selectedType"\s*:\s*"([^"]+)"`)

// configureGemini makes Gemini CLI use the token. With a Google login, it would ignore the base URL.
func configureGemini(c *Command, g Gateway) error {
	if g.Platform == "" {
		g.Platform = gemini
		if err := c.usePlatform(g); err != nil {
			return err
		}
	}
	authType := geminiAuthTypes[g.Platform]
	if authType == "" {
		return fmt.Errorf("--platform %s does not apply to Gemini CLI; use gemini or vertex", g.Platform)
	}
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	if err := c.selectGeminiAuth(authType, dir); err != nil {
		return err
	}
	// Gemini CLI sends no session ID of its own.
	const variable = "GEMINI_CLI_CUSTOM_HEADERS"
	headers := slices.DeleteFunc(strings.Split(c.Env[variable], ","), func(header string) bool {
		return header == "" || credentialHeader.MatchString(header)
	})
	c.Env[variable] = strings.Join(slices.Insert(headers, 0, "Creto-Session: "+rand.Text()), ",") // the last of a name wins
	return nil
}

// selectGeminiAuth overrides the authentication type in the user's settings. It returns an error if
// the system's or the project's settings, which outrank the override, select another type.
func (c *Command) selectGeminiAuth(want, projectDir string) error {
	user := filepath.Join(cmp.Or(c.Env["GEMINI_CLI_HOME"], c.Env["HOME"], c.Env["USERPROFILE"]), ".gemini", "settings.json")
	system := cmp.Or(c.Env["GEMINI_CLI_SYSTEM_SETTINGS_PATH"], geminiSystemSettings())
	defaults := cmp.Or(c.Env["GEMINI_CLI_SYSTEM_DEFAULTS_PATH"], filepath.Join(filepath.Dir(system), "system-defaults.json"))
	c.Env["GEMINI_CLI_AUTH_OVERRIDE"] = want
	for _, path := range []string{system, filepath.Join(projectDir, ".gemini", "settings.json"), user, defaults} {
		data, err := textfile.Read(path, maxGeminiSettings)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("read Gemini CLI's settings: %w", err)
		}
		for _, match := range geminiSelectedType.FindAllSubmatch(data, -1) {
			switch selected := string(match[1]); {
			case selected == want:
			case path == user || path == defaults:
				// The override does not survive a restart, so Gemini CLI must exit instead.
				c.Env["GEMINI_CLI_NO_RELAUNCH"] = "true"
			case selected == geminiAuthTypes[vertex]:
				return fmt.Errorf("%s selects Vertex AI; pass --platform vertex", path)
			default:
				return fmt.Errorf("%s sets security.auth.selectedType to %.64q, which overrides the gateway's settings; remove it or set it to %q", path, selected, want)
			}
		}
	}
	return nil
}

func geminiSystemSettings() string {
	switch runtime.GOOS {
	case "darwin":
		return "/Library/Application Support/GeminiCli/settings.json"
	case "windows":
		return `C:\ProgramData\gemini-cli\settings.json`
	}
	return "/etc/gemini-cli/settings.json"
}
