// Package proto holds the API definitions and the code that is generated from them. Its packages may
// import the folders from internal to nhi in docs/architecture.md, and light packages of later ones.
package proto
