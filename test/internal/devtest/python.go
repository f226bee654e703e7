package devtest

import "os"

// BytecodeEnv returns the variable that keeps Python's bytecode out of the checkout, for a process
// that does not inherit the test's environment. Under the gate, the bytecode is cached.
func BytecodeEnv() string {
	if prefix := os.Getenv("PYTHONPYCACHEPREFIX"); prefix != "" {
		return "PYTHONPYCACHEPREFIX=" + prefix
	}
	return "PYTHONDONTWRITEBYTECODE=1"
}
