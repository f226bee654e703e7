// Package cmdenv provides what every command needs: settings, the cluster connection, the signer,
// output formats and exit codes.
package cmdenv
