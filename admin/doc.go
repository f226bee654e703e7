// Package admin holds tenant admins' changes that span products: teams, budgets, manifests and their
// review. Its packages may import the layers from internal to ops, as docs/architecture.md orders
// them.
package admin
