// Package fakemeta imitates the WhatsApp Cloud API, so that the examples need no account.
package fakemeta

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/transports/whatsapp"
)

// API is a running server that accepts messages.
type API struct {
	URL   string       // for whatsapp.CloudConfig.BaseURL
	Close func() error // stops the server at once

	tokens map[string]string // by phone number id

	mu       sync.Mutex
	screen   func(Message) (code int)
	lost     int       // how many of the next replies are lost
	messages []Message // accepted
	printed  int       // how many of messages NewMessages has returned
}

// Message is an accepted message.
type Message struct {
	ID        string   // assigned by the API
	From      string   // phone number id of the sender
	To        string   // phone number of the recipient, digits only, or their user ID
	Text      string   // body of a text or an interactive message
	Buttons   []string // titles of the reply buttons
	Template  string   // name of the template
	Params    []string // parameters of the template
	Reference string   // set by the sender and returned in reports
}

// Start starts an API on loopback that accepts the credentials of the accounts.
func Start(accounts map[string]*whatsapp.Credentials) (*API, error) {
	api := &API{tokens: map[string]string{}}
	for _, account := range accounts {
		api.tokens[account.PhoneNumberID] = account.Token
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{number}/messages", api.post)
	var err error
	api.URL, api.Close, err = Serve(mux)
	return api, err
}

// LoseReplies makes the API accept the next n messages and break the connection before it replies.
func (api *API) LoseReplies(n int) {
	api.mu.Lock()
	defer api.mu.Unlock()
	api.lost = n
}

// Meta's error codes.
const (
	Unavailable  = 131016 // the service is down
	WindowClosed = 131047 // the customer has not written for 24 hours
)

// Screen sets a function that returns the code with which to refuse a message, or zero to accept
// it. If screen is nil, every message is accepted.
func (api *API) Screen(screen func(Message) (code int)) {
	api.mu.Lock()
	defer api.mu.Unlock()
	api.screen = screen
}

func (api *API) refusal(m Message) (code int) {
	api.mu.Lock()
	screen := api.screen
	api.mu.Unlock()
	if screen == nil {
		return 0
	}
	return screen(m)
}

// To returns the messages for a phone number.
func (api *API) To(digits string) []Message {
	api.mu.Lock()
	defer api.mu.Unlock()
	other := func(m Message) bool { return m.To != digits }
	return slices.DeleteFunc(slices.Clone(api.messages), other)
}

// Total returns the number of accepted messages.
func (api *API) Total() int64 {
	api.mu.Lock()
	defer api.mu.Unlock()
	return int64(len(api.messages))
}

// NewMessages returns the messages accepted since its last call, ordered by id.
func (api *API) NewMessages() []Message {
	api.mu.Lock()
	defer api.mu.Unlock()
	news := slices.Clone(api.messages[api.printed:])
	api.printed = len(api.messages)
	slices.SortFunc(news, func(a, b Message) int { return cmp.Compare(a.ID, b.ID) })
	return news
}

func (api *API) post(w http.ResponseWriter, r *http.Request) {
	number := r.PathValue("number")
	bearer := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	given := cmp.Or(r.Header.Get("X-API-Key"), bearer)
	if token := api.tokens[number]; token == "" || given != token {
		http.Error(w, `{"error":"no such number in this project"}`, http.StatusUnauthorized)
		return
	}
	m, err := readMessage(r)
	if err != nil {
		http.Error(w, `{"error":{"code":100}}`, http.StatusBadRequest)
		return
	}
	m.From = number
	if code := api.refusal(m); code != 0 {
		http.Error(w, fmt.Sprintf(`{"error":{"code":%d}}`, code), http.StatusBadRequest)
		return
	}
	id, lost := api.accept(m)
	if lost {
		panic(http.ErrAbortHandler) // breaks the connection
	}
	_, _ = fmt.Fprintf(w, `{"messages":[{"id":%q}]}`, id)
}

func (api *API) accept(m Message) (id string, lost bool) {
	api.mu.Lock()
	defer api.mu.Unlock()
	count := 1
	for _, earlier := range api.messages {
		if earlier.From == m.From {
			count++
		}
	}
	m.ID = fmt.Sprintf("wamid.%s.%d", m.From, count)
	api.messages = append(api.messages, m)
	lost = api.lost > 0
	api.lost = max(api.lost-1, 0)
	return m.ID, lost
}

func readMessage(r *http.Request) (Message, error) {
	var body struct {
		To          string
		Reference   string `json:"biz_opaque_callback_data"`
		Recipient   string
		Text        struct{ Body string }
		Interactive struct {
			Body   struct{ Text string }
			Action struct {
				Buttons []struct{ Reply struct{ Title string } }
			}
		}
		Template struct {
			Name       string
			Components []struct{ Parameters []struct{ Text string } }
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		return Message{}, err
	}
	to := cmp.Or(strings.TrimPrefix(body.To, "+"), body.Recipient)
	m := Message{To: to, Template: body.Template.Name, Reference: body.Reference}
	m.Text = cmp.Or(body.Text.Body, body.Interactive.Body.Text)
	for _, button := range body.Interactive.Action.Buttons {
		m.Buttons = append(m.Buttons, button.Reply.Title)
	}
	for _, component := range body.Template.Components {
		for _, parameter := range component.Parameters {
			m.Params = append(m.Params, parameter.Text)
		}
	}
	return m, nil
}

// Serve runs an HTTP server for handler on a free port of loopback. end stops it.
func Serve(handler http.Handler) (url string, end func() error, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	server := &http.Server{Handler: handler, ReadTimeout: 10 * time.Second}
	go func() { _ = server.Serve(listener) }() // returns after Close
	return "http://" + listener.Addr().String(), server.Close, nil
}
