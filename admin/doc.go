// Package admin holds tenant admins' changes that span products: teams, budgets, manifests and the
// review of change requests. Its packages may import the folders from internal to ops in
// docs/architecture.md, and light packages of later ones.
package admin
