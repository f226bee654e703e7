//go:build !linux

package cgroups

func delegated(string) bool { return false }
