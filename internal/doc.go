// Package internal holds general libraries, such as file readers and HTTP helpers. Its packages may
// import nothing else of Creto's.
package internal
