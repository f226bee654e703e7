// Package apply implements the commands for declarative configuration: diff, apply and export.
package apply
