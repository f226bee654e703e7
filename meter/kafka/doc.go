// Package kafka hands a tenant's log to a Kafka topic, leaf by leaf.
//
// The two calls you need are [Sink.Put] for each leaf, in order, beside [Sink.Run], which remembers how far the brokers have everything.
// [Sink.Next] says with which index to go on after a restart. [Sink.Ping] checks the connection settings.
//
// Invariants:
//   - No leaf is left out: the cursor moves only over what the brokers have acknowledged, all replicas in sync.
//   - After a crash some leaves may come again. Each record has its index in the header "creto-index".
//   - Records with the same key are in the log's order.
//
// It reads no log and knows no formats: whoever calls it does.
package kafka
