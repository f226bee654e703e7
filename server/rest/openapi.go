package rest

import (
	_ "embed"
	"net/http"
)

// openAPI3 describes every route of the API listener. To change it, edit the .proto files or
// openapi3.overlay.yaml and run `make generate`.
//
//go:embed openapi3.json
var openAPI3 []byte

func serveDocument(document []byte) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", plainJSON)
		_, _ = w.Write(document)
	}
}
