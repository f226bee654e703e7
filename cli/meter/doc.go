// Package meter implements the commands for accounts, meters, quotas and usage.
package meter
