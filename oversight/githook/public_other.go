//go:build !unix

package githook

func publicDir(stateDir string) string { return stateDir }
