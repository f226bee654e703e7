// Package test holds the tests that span products or run the binary, with their harnesses and fakes.
// Its packages may import every folder. Only test files may import them.
package test
