// Package calls has the ledger handlers for model calls through an inference gateway.
//
// A call holds its maximum cost from `inference.reserve` until the gateway settles it or an
// administrator resolves it. No timer releases a hold, because the provider may have billed the
// call. The gateway computes prices, and verifiers check them offline.
package calls
