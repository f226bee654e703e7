// Package cluster implements the commands for cluster membership, backup, recovery and diagnostics.
package cluster
