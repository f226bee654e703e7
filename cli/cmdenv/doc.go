// Package cmdenv is a command's environment: its settings, the connection that they describe, and its
// output. Events are signed in package signing.
package cmdenv
