package dashboard

// routes returns the handlers of all paths. Only a POST may change something or reveal private
// data, except that the confirmation of an erasure names its recipient. Tests call every route
// without permission, and from another origin.
func (h *Handler) routes() map[string]methods {
	pause, resume := h.holdPage("pause", "Pause"), h.holdPage("resume", "Resume")
	bulk := func(verb Verb) methods {
		confirm := h.orList(h.confirmPage(verb), h.messagesPage)
		return methods{get: h.render(confirm), post: h.changeOn(confirm, verb, h.begin(verb))}
	}
	return map[string]methods{
		"/{$}":                   {get: h.general(h.overviewPage)},
		"/messages":              {get: h.page(h.messagesPage)},
		"/messages/{id}":         {get: h.render(h.messagePage)},
		"/messages/{id}/reveal":  {get: backToMessage, post: h.render(h.revealPage)},
		"/messages/{id}/correct": {get: backToMessage, post: h.correct},
		"/topic":                 {get: h.render(h.topicPage)},
		"/search":                {get: h.page(h.searchForm), post: h.render(h.searchPage)},
		"/failures":              {get: h.page(h.failuresPage)},
		"/lanes":                 {get: h.general(h.lanesPage)},
		"/pause":                 {get: h.render(pause), post: h.changeOn(pause, Pause, h.pause)},
		"/resume": {
			get: h.render(resume), post: h.changeOn(resume, Pause, h.resume),
		},
		"/rate": {
			get: h.render(h.ratePage), post: h.changeOn(h.ratePage, Pause, h.setRate),
		},
		"/redrive":                  bulk(Redrive),
		"/send-again":               bulk(sendAgain),
		"/cancel":                   bulk(Cancel),
		"/redact":                   bulk(redact),
		"/purge":                    bulk(Purge),
		"/workers":                  {get: h.general(h.workersPage)},
		"/release":                  {post: h.change(Redrive, h.release)},
		"/operations":               {get: h.general(h.operationsPage)},
		"/operations/{number}":      {get: h.render(h.operationPage)},
		"/operations/{number}/stop": {post: h.stopOperation},
		"/assets/{name}":            {get: serveAsset},
	}
}
