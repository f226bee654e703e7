// Package transfer hands the state of one node to another that is too far behind to get it from the Raft log: file by file, each
// named by its SHA-256, in chunks that are never sent twice.
//
// The calls you need: on the side that gives, [OpenPins] and then Pin, Chunk and Release; on the side that takes, [Fetcher.Run] while the node still
// runs, and [Switch] at its next start, before any store is opened.
//
// What holds:
//
//   - Every chunk is compared with the manifest when it arrives, every file with its SHA-256 when it is complete, and the whole with what the state says
//     about itself when it is opened. State of another ledger, state that ends before the node's own log, and state of a level
//     that the binary does not know are refused. The manifest of a state above 2 TiB has no hashes of chunks, so an interrupted file is sent again.
//   - What was received and found right stays, over restarts of both sides and a change of the giving node, as long as that one
//     offers a file of the same content.
//   - A crash at any moment leaves the old state and the old log, or the new ones, never a mix (see Switch).
//   - What is given is bounded: pins by number and lifetime, bytes by rate.
//
// What it does not do: it knows no network and no consensus. Who is allowed to ask, and what an empty log is, its caller says. It does not
// believe in lies: whoever gives state is a member, and what a member says that is wrong in a way that fits together is found by the
// heads that the others have signed, before this node signs anything.
package transfer
