package ses

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/internal/provider"
)

// topicARN matches the ARN of a topic: partition, region, account and name.
var topicARN = regexp.MustCompile(
	`^arn:(aws|aws-cn|aws-us-gov):sns:([a-z]{2}(?:-[a-z]+)+-\d+):\d{12}:[A-Za-z0-9_-]+(?:\.fifo)?$`,
)

// endpoints returns the host of SNS for each topic. Certificates are trusted only from there,
// because anybody can name another address in a message.
func endpoints(topics []string) (map[string]string, error) {
	if len(topics) == 0 {
		return nil, errors.New("TopicARNs is empty")
	}
	hosts := make(map[string]string, len(topics))
	for _, topic := range topics {
		parts := topicARN.FindStringSubmatch(topic)
		if parts == nil {
			return nil, fmt.Errorf("TopicARNs has %q, must be like %q", topic,
				"arn:aws:sns:eu-west-1:123456789012:name")
		}
		hosts[topic] = "sns." + parts[2] + ".amazonaws.com"
		if parts[1] == "aws-cn" {
			hosts[topic] += ".cn"
		}
	}
	return hosts, nil
}

// message is what SNS posts.
type message struct {
	Type             string
	MessageID        string `json:"MessageId"`
	Token            string
	TopicArn         string
	Subject          *string
	Message          string
	SubscribeURL     string
	Timestamp        string
	SignatureVersion string
	Signature        string
	SigningCertURL   string
}

// signedText returns the text that SNS signs: names and values, sorted by name.
func (m message) signedText() string {
	text := "Message\n" + m.Message + "\nMessageId\n" + m.MessageID + "\n"
	if m.Type == "Notification" {
		if m.Subject != nil {
			text += "Subject\n" + *m.Subject + "\n"
		}
		text += "Timestamp\n" + m.Timestamp + "\n"
	} else {
		text += "SubscribeURL\n" + m.SubscribeURL + "\nTimestamp\n" + m.Timestamp +
			"\nToken\n" + m.Token + "\n"
	}
	return text + "TopicArn\n" + m.TopicArn + "\nType\n" + m.Type + "\n"
}

// subscriber receives the messages of SNS topics.
type subscriber struct {
	hosts  map[string]string // by topic
	client *http.Client

	mu           sync.Mutex
	certificates map[string]*x509.Certificate // by address; SNS changes it about once a year
}

func (s *subscriber) receive(
	ctx context.Context, body []byte,
) ([]outbox.DeliveryReport, error) {
	var m message
	if err := json.Unmarshal(body, &m); err != nil || m.Type == "" {
		return nil, provider.Malformed("not an SNS message")
	}
	host, known := s.hosts[m.TopicArn]
	if !known {
		return nil, provider.Unsigned("the topic is not in TopicARNs")
	}
	if err := s.verify(ctx, host, m); err != nil {
		return nil, err
	}
	switch m.Type {
	case "SubscriptionConfirmation":
		return nil, s.confirm(ctx, host, m)
	case "Notification":
		return parseEvent(m)
	}
	return nil, nil
}

// certificateURL matches the address of a certificate without its host.
var certificateURL = regexp.MustCompile(`^/SimpleNotificationService-[0-9a-f]{8,64}\.pem$`)

// verify checks the signature.
func (s *subscriber) verify(ctx context.Context, host string, m message) error {
	path, ok := strings.CutPrefix(m.SigningCertURL, "https://"+host)
	signature, err := base64.StdEncoding.DecodeString(m.Signature)
	algorithm := map[string]x509.SignatureAlgorithm{
		"1": x509.SHA1WithRSA, "2": x509.SHA256WithRSA,
	}[m.SignatureVersion]
	if !ok || err != nil || !certificateURL.MatchString(path) || algorithm == 0 {
		return provider.Unsigned("no usable signature")
	}
	certificate, err := s.certificate(ctx, m.SigningCertURL)
	if err != nil {
		return err
	}
	if certificate.CheckSignature(algorithm, []byte(m.signedText()), signature) != nil {
		return provider.Unsigned("wrong signature")
	}
	return nil
}

// certificate returns the certificate at an address of SNS. TLS proves that it is from there.
func (s *subscriber) certificate(
	ctx context.Context, address string,
) (*x509.Certificate, error) {
	s.mu.Lock()
	known := s.certificates[address]
	s.mu.Unlock()
	if known != nil && time.Now().Before(known.NotAfter) {
		return known, nil
	}
	text, err := s.get(ctx, address)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("ses: SNS returned no certificate")
	}
	found, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("ses: SNS certificate: %w", err)
	}
	if now := time.Now(); now.After(found.NotAfter) || now.Before(found.NotBefore) {
		return nil, provider.Unsigned("the certificate is not valid at this time")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.certificates) >= 10 || s.certificates == nil {
		s.certificates = map[string]*x509.Certificate{}
	}
	s.certificates[address] = found
	return found, nil
}

// confirm confirms the subscription to a topic.
func (s *subscriber) confirm(ctx context.Context, host string, m message) error {
	query := url.Values{
		"Action": {"ConfirmSubscription"}, "TopicArn": {m.TopicArn}, "Token": {m.Token},
	}
	_, err := s.get(ctx, "https://"+host+"/?"+query.Encode())
	return err
}

func (s *subscriber) get(ctx context.Context, address string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	response, err := s.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("ses: SNS responded with status %d", response.StatusCode)
	}
	return io.ReadAll(io.LimitReader(response.Body, provider.MaxAnswer))
}
