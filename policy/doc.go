// Package policy holds the outbox's decision rules: when a record may be claimed, what the result
// of an attempt means, and how long to wait before the next attempt.
//
// The package is pure. It does no I/O and reads neither a clock nor a global random source. Time
// and randomness are arguments, so each rule can be read and tested in isolation.
//
// For transports:
//
//   - [Failure] is the error that a transport returns to describe a failure: its [Category], its
//     [Class] and the [Scope] of any rate limit. [FailureOf] derives a Failure from any other
//     error, [AsFailure] finds one in an error tree, and [Classify] says whether to retry it.
//   - [Clean] sanitizes a provider's string for storage.
//
// For configuration:
//
//   - [Backoff] spaces out retries, [Breaker] holds a topic while its provider is failing, and
//     [Rate] limits a topic's delivery rate.
//
// For operators:
//
//   - [Status] is the state of a record, and [HoldReason] says why a topic or tenant is held.
//
// # Names for the processor
//
// The following names are exported only for the processor. They, and their methods, fields and
// constants, are exempt from the promise of compatibility, and may change in any release:
//
//   - [Settle], [SettleAtMostOnce], [SettleProbe] and [TimedOut] turn a transport's error into an
//     [Outcome], and [Refusals] notices a streak of rejections.
//   - [AnswerOf] infers an [Answer] and its [ProviderState] from the same error. [Lane] is the
//     resulting state of a topic or tenant, which is held for at most [MaxHold].
//   - [Decide] makes a [Decision] about a record's [State]. It specifies the claim rule that the
//     processor's SQL implements.
//   - [QuietUntil] and [Rate.Wait] calculate when a message may be sent.
package policy
