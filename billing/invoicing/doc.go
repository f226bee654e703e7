// Package invoicing drafts, checks, issues and rerates invoices, and parses price books.
//
// Package billing/invoice does the arithmetic. This package collects its inputs from the public API
// (payers, fees, funds, meter definitions and earlier invoices) and applies the rules that keep
// usage from being billed twice or not at all.
package invoicing
