// Package demo runs the demonstration as a user does, as processes of the real binary, and looks at what it leaves behind.
//
// It has only tests. They run the README's first commands, compute the demo's cost table
// independently, and search its output for leaked personal data.
package demo
