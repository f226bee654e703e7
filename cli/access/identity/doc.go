// Package identity implements the commands for tenants, identities, delegations, tokens and roles.
package identity
