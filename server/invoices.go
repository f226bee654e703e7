package server

import (
	"context"

	"github.com/creto-systems/creto/billing/invoiceapi"
	"github.com/creto-systems/creto/nhi"
)

// newInvoiceService wires InvoiceService to the node.
func (s *Server) newInvoiceService() invoiceapi.Server {
	return invoiceapi.New(invoiceapi.Config{
		Logs: snapshots{s}, Meter: s.domains.Meter, Scans: s.domains.Scans, Now: s.now, Seal: s.sealAfter, Anchor: s.anchor,
		Publish: func(ctx context.Context, tenant nhi.ID) error {
			_, err := (&ledgerService{s: s}).Published(ctx, tenant)
			return err
		},
		OpenAddendum: s.openAddendum,
		Issuer:       invoiceapi.TokenSigner{Token: signer{s}.token, Submit: signer{s}.submitForToken}.Issuer,
	})
}
