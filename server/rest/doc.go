// Package rest is the API over HTTP with JSON, for callers who have a token and neither a key nor gRPC.
//
// New returns the handler of a listener. Paths under /v1 are those of proto/creto/v1/rest.yaml, translated to the node's own gRPC services,
// which decide who may; POST /v1/events takes CloudEvents. Under /lago and /openmeter programs that report usage to those products, or ask for it, find
// the paths, status codes and error bodies that they know. What such programs call things is looked up by a Resolver.
// Lago's routes for customers, subscriptions and wallets translate to package signup.
//
// What always holds: a body is read only after its token has opened something, and never beyond MaxBody; what was sent twice is counted
// once, whichever way and node it took; an invalid CloudEvent does not block the others in its batch.
//
// The package signs, commits and decides nothing, and keeps no state.
package rest
