package python

import (
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
)

// TestOversight22CrashAndResume kills a waiting agent, and restarts it twice on another node.
func TestOversight22CrashAndResume(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "sdk/testdata")
	pytestApprovals(t, lane.Python(t), "test_crash.py")
}

func TestApprovalsAndAdapters(t *testing.T) {
	lane.System(t)
	python := lane.FrameworkPython(t, "frameworks")
	pytestApprovals(t, python, "test_core.py", "test_frameworks.py", "test_erasure.py", "test_gateway.py")
	typeCheck(t, python, "creto/gateway.py", "creto/langgraph.py", "creto/openai_agents.py", "creto/agent_framework.py")
}

func TestRefundExample(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "docs/guides/frameworks.md")
	pytestApprovals(t, lane.FrameworkPython(t, "frameworks"), "test_support_refund.py")
}

// TestAdapterSituations runs sdk/testdata/situations.json. TestCrewAI, TestClaudeAgentSDK and
// TestVercelAI run it for the other adapters.
func TestAdapterSituations(t *testing.T) {
	lane.System(t)
	pytestApprovals(t, lane.FrameworkPython(t, "frameworks"), "test_situations.py")
}

func TestCrewAI(t *testing.T) {
	lane.System(t)
	python := lane.FrameworkPython(t, "crewai")
	pytestApprovals(t, python, "test_crewai.py")
	typeCheck(t, python, "creto/crewai.py", "examples/crewai_refund.py")
}

func TestClaudeAgentSDK(t *testing.T) {
	lane.Long(t)
	if !lane.Offline(t, "PYTHONPYCACHEPREFIX") {
		return
	}
	python := lane.FrameworkPython(t, "claude-agent")
	pytestApprovals(t, python, "test_claude_agent_sdk.py")
	typeCheck(t, python, "creto/claude_agent_sdk.py", "examples/claude_agent_sdk_refund.py")
}

// TestExampleTypes checks the files whose imports would slow the system lane.
func TestExampleTypes(t *testing.T) {
	lane.Long(t)
	typeCheck(t, lane.FrameworkPython(t, "frameworks"), "creto/pydantic_ai.py", "examples/pydantic_ai_refund.py",
		"examples/langgraph_refund.py", "examples/openai_agents_refund.py", "examples/agent_framework_refund.py", "examples/support_refund.py")
}

// pytestApprovals runs files of sdk/python/tests/approvals in one process, with one cluster.
func pytestApprovals(t *testing.T, python string, files ...string) {
	t.Helper()
	binary, err := cluster.Binary(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	sdk, home := filepath.Join(repository(t), "sdk", "python"), t.TempDir()
	// CrewAI stores settings and databases in the user's directories.
	args := []string{"HOME=" + home, "XDG_DATA_HOME=" + home, "PYTHONPATH=" + sdk, "CRETO_BINARY=" + binary,
		python, "-m", "pytest", "-q", "-p", "pytest_creto", "-p", "no:cacheprovider"}
	for _, file := range files {
		args = append(args, filepath.Join(sdk, "tests", "approvals", file))
	}
	t.Log(run(t, home, "env", args...))
}

// typeCheck runs mypy on files of the SDK, with the packages that python has.
func typeCheck(t *testing.T, python string, files ...string) {
	t.Helper()
	cache := filepath.Join(filepath.Dir(python), "..", "mypy-cache")
	args := []string{"-m", "mypy", "--python-executable", python, "--cache-dir", cache}
	run(t, filepath.Join(repository(t), "sdk", "python"), lane.Python(t), append(args, files...)...)
}
