// Package sandbox implements the commands that run sandboxes and the sandbox node.
package sandbox
