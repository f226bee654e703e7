// Package update records in the system log which software update a cluster has accepted.
//
// A publisher signs a [Manifest] with a release key. Two approvers each submit it in an
// admin.update.accept event, and the second one produces a system.update.accepted leaf. Versions
// only increase. The first accepted manifest pins the release key.
//
// Being an admin is not enough to approve, because one admin can register another admin or replace
// another admin's key. An approver is an admin who is in the genesis record, or whom two approvers
// have enrolled, and who has signed every later rotation of their own key.
//
// Package ops/update reads and writes the bundles that carry manifests and their files.
package update
