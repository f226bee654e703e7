//go:build !linux

package cmdenv

// AsOwner does something in a node's directory. Elsewhere than on Linux it is up to the caller to be the user that the node runs as.
func AsOwner(_ string, do func() error) error { return do() }
