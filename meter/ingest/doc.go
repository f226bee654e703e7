// Package ingest converts events from other metering systems into usage.
//
// ParseCloudEvent and ParseLagoEvent read one event. A Mapper applies a tenant's meter definitions
// to it and returns quantities and dimensions. The HTTP API and the CLI share this package, so an
// event has the same amount and the same idempotency key on both paths.
//
// Amounts never pass through floating point.
package ingest
