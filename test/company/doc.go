// Package company tests Creto as one company uses it: a cluster from `creto setup`, and people who
// hold only a login, a console session or the recovery file. Start reading at company_test.go.
package company
