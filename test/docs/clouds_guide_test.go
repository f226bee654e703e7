//go:build unix

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/cloud"
	"github.com/creto-systems/creto/test/lane"
)

const cloudsGuide = "docs/guides/clouds.md"

// TestCloudsGuide runs the guide with boto3. It adds the fake provider's URL to each deployment.
func TestCloudsGuide(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "docs/guides/clouds.md")
	lane.Program(t, "jq")
	lane.Program(t, "python3")
	packages := filepath.Join(os.Getenv("CRETO_MODEL_CLIENTS"), "python")
	if _, err := os.Stat(filepath.Join(packages, "boto3")); err != nil {
		lane.Missing(t, "CRETO_MODEL_CLIENTS names no directory with the Python clients")
	}
	if !lane.Offline(t) {
		return
	}
	tokens, err := cloud.Start(t.TempDir(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	defer tokens.Close()
	upstream, err := provider.Start(provider.Options{Cloud: tokens})
	if err != nil {
		t.Fatal(err)
	}
	defer upstream.Close()

	script := fmt.Sprintf("export PROJECT=%s AWS_DEFAULT_REGION=%s PYTHONPATH=%q\n", cloud.GoogleProject, cloud.AWSRegion, packages)
	for _, variable := range tokens.Env() {
		script += fmt.Sprintf("export %q\n", variable)
	}
	script += fmt.Sprintf("cat >prices.json <<'EOF'\n%sEOF\n", provider.CloudPriceList())
	guide := regexp.MustCompile(`(?m)^    platform: .*$`).ReplaceAllString(
		FencedScript(read(t, cloudsGuide), "sh"), "$0\n    url: "+strings.TrimSuffix(upstream.URL, "/v1"))
	out, err := runScript(t, script+guide, binaryDir(t)+":"+os.Getenv("PATH"))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if calls := upstream.Bill().Calls; len(calls) != 1 || calls[0].Model != provider.BedrockClaude || calls[0].Cost == 0 {
		t.Errorf("got the calls %+v, want one to Bedrock:\n%s", calls, out)
	}
}
