// Package billing implements the commands for customers, plans, prices, invoices and Stripe.
package billing
