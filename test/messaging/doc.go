// Package messaging holds the acceptance tests of encrypted messaging. They run the Go client against
// three server processes. test/SCENARIOS.md describes the numbered tests.
//
// They include restarts and restores. Package messagingtest is the harness.
package messaging
