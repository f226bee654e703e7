// Package messagesidecar serves an agent's mailbox as JSON over HTTP, so that programs in other
// languages use the Go client's ratchet instead of implementing one.
//
// [Handler] does not authenticate callers. Mount it as sidecar.Config.Messages, behind that package's
// host and token checks. docs/guides/messaging-sdks.md lists the routes and error codes.
//
// Invariants:
//   - Content passes unchanged, or the request is refused.
//   - An unreadable message has an error and no content field.
//   - Concurrent calls are bounded, so they cannot exhaust the connection that the enforcer shares.
package messagesidecar
