// Package ops holds what operators use: backups, the archive, certificates, updates, alerts and the
// doctor. Its packages may import the folders from internal to evidence in docs/architecture.md, and
// light packages of later ones.
package ops
