//go:build !linux

package main

import "errors"

func run(int, int, uint64) error {
	return errors.New("sandboxes run only on Linux; build this program with GOOS=linux")
}
