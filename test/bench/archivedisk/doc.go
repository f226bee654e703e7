// Package archivedisk measures the disk of a node that archives ten months of calls and keeps 30 days.
// It has only a benchmark; test/bench/README.md describes the workloads.
package archivedisk
