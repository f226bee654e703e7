// Package ops holds what operators use: backups, the archive, certificates, updates, alerts and the
// doctor. Its packages may import the layers from internal to evidence, as docs/architecture.md
// orders them.
package ops
