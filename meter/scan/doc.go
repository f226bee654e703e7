// Package scan lets a query read more than a single call may, without starving the node: a long scan waits for its turn, reports its
// progress, and ends with its caller or at a time limit.
//
// A node has one Queue. A streaming call gets a Progress from Queue.Begin and hands it to the code that reads. The package reads nothing itself.
package scan
