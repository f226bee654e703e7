// Package server is the Creto server. It connects the stores, ledger, consensus and publisher to the
// API services and their listeners. The binary and the tests run the same server.
//
// [New] opens a node's data and listeners, and [Server.Run] serves until its context ends.
// [JoinCluster] prepares the directory of a joining node, and [StartDev] runs a whole cluster in one
// process. Package datadir creates the directories of a new cluster.
//
// The server keeps these rules:
//   - Network listeners require TLS 1.3, except the health listener and those configured for plain
//     HTTP on loopback. The api listener can also accept TLS 1.2.
//   - The table in methods.go says who may call each RPC. An RPC without an entry is refused.
//   - A caller without access to a tenant gets the same response as for a nonexistent tenant.
//   - Internal error details go only to the server's log. Callers get a kind, a reason and a hint.
//
// This folder also holds the HTTP API, the data directory and the wiring of products; a product's
// service belongs in its own folder. Its packages may import the folders from internal to console in
// docs/architecture.md, and light packages of later ones.
package server
