// Package access holds what gives people and workloads access: sign-in, SCIM, tokens, names and
// change requests. Its packages may import the layers from internal to meter, as
// docs/architecture.md orders them.
package access
