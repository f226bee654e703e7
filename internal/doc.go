// Package internal holds general libraries that know nothing of Creto, such as file readers and HTTP
// helpers. Its packages may import nothing else of Creto's.
package internal
