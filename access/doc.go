// Package access holds what gives people and workloads access: sign-in, SCIM, tokens, names and
// change requests. Its packages may import the folders from internal to meter in
// docs/architecture.md, and light packages of later ones.
package access
