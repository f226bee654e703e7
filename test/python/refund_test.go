//go:build unix

package python

import (
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/internal/refundtest"
	"github.com/creto-systems/creto/test/lane"
)

func TestRefundExamples(t *testing.T) {
	lane.Long(t)
	if !lane.Offline(t, "PYTHONPYCACHEPREFIX") {
		return
	}
	cluster, sdk := refundtest.Start(t), filepath.Join(repository(t), "sdk", "python")
	for _, example := range []struct{ name, environment, model string }{
		{"langgraph", "frameworks", provider.Claude},
		{"pydantic_ai", "frameworks", provider.Claude},
		{"openai_agents", "frameworks", provider.GPT},
		{"agent_framework", "frameworks", provider.GPT},
		{"crewai", "crewai", provider.GPT},
		{"claude_agent_sdk", "claude-agent", provider.Claude},
	} {
		t.Run(example.name, func(t *testing.T) {
			cluster.Check(t, refundtest.Example{
				Command: []string{lane.FrameworkPython(t, example.environment), filepath.Join(sdk, "examples", example.name+"_refund.py")},
				Env:     []string{"PYTHONPATH=" + sdk, devtest.BytecodeEnv()},
				Model:   example.model,
				Waits:   example.name == "crewai",
			})
		})
	}
}
