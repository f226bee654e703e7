package main

import (
	"slices"
	"strings"
)

// products are the names by which folders belong to a product. All other code is the core.
var products = []string{"billing", "gateway", "messaging", "oversight", "sandbox"}

// productOf returns the product of a package, or "" for the core. The outermost folder whose name
// starts with a product's decides, as in cli/sandbox and test/sandboxsdk.
func productOf(dir string) string {
	for folder := range strings.SplitSeq(dir, "/") {
		for _, product := range products {
			if strings.HasPrefix(folder, product) {
				return product
			}
		}
	}
	return ""
}

// exercises reports whether the tests of the whole program in dir cover a product. Those in a
// product's folder cover that product and the ones that they import. All others cover every product.
func (g *importGraph) exercises(dir, product string) bool {
	inProduct := func(pkg string) bool { return productOf(pkg) == product }
	return productOf(dir) == "" || inProduct(dir) || slices.ContainsFunc(slices.Concat(g.imports[dir], g.testImports[dir]), inProduct)
}
