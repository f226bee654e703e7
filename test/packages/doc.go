// Package packages tests the results of `make package` and `make release`, and installing from git.
//
// The deb and the rpm are installed under systemd, and the builds must be reproducible.
package packages
