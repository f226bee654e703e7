// Package workload stores which workloads may obtain an agent's tokens. A binding maps the JWTs of
// one issuer, audience and set of exact claims to one agent.
//
// This package runs in Apply and never sees a JWT. A node verifies the JWT (package workloadapi),
// finds its binding with [Match], and signs a workload.exchange event that has the binding's name
// and the new token's hash. For a CI job, a workload.job event then says who started it.
package workload
