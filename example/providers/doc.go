// Package providers has example transports for SMS (Twilio), push notifications (Firebase) and
// Slack. Copy one into your application and adapt it.
package providers
