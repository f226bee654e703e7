// Package gateway is the inference gateway: an HTTP proxy for the OpenAI and Anthropic APIs that
// enforces budgets.
//
// For each attempt to call a provider, the gateway reserves the maximum cost in the ledger, sends
// the request, and settles the actual cost. It never sends a request without a reservation, and
// never releases one unless it knows what the provider billed. Package accounting sends both events
// to the ledger. See "Model calls" in meter/DESIGN.md.
//
// This folder also holds providers' formats, guardrails, and the handlers and service for model
// calls. Its packages may import the folders from internal to billing in docs/architecture.md, and
// light packages of later ones.
package gateway
