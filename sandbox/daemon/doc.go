// Package daemon is the node that runs long-lived sandboxes for one tenant.
//
// The node opens no port. It attaches to every server, receives the state that the ledger wants of
// it, and reconciles: it prepares the templates' images, keeps warm pools, binds an instance to
// each sandbox that is allocated to it, and commits usage samples until the sandbox ends. Servers
// relay process and file calls over the same streams.
//
// The node keeps only images on disk. After a restart it destroys what the earlier process left and
// ends those sandboxes on the ledger.
package daemon
