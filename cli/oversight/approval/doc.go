// Package approval implements the commands for policies, approval requests and votes.
package approval
