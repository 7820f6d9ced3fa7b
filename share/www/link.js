// The link of a message, #alert=KEY: its card comes first and is marked, or a sentence says why it has none.
// dashboard.js calls this file, and has the state and the helpers.
/* global state, alertChanges, byId, setText, setTone, listOf, textOf, ago, bothClocks, headlineOf */
/* exported isLinked, drawLinkedAlert */
'use strict';

let openedKey = null; // the page scrolls once for a link, not with each event

const linkedKey = () => new URLSearchParams(location.hash.slice(1)).get('alert');
const isLinked = (card) => [card, ...card.follows].some((alert) => alert.key === linkedKey());

// Returns [tone, sentence]. An alert that this watcher has not seen end is never called over.
function describeLink(key, card) {
  const isWanted = (alert) => alert.key === key;
  if (card) return ['unknown', isWanted(card) ? '' : `“${headlineOf(card.follows.find(isWanted))}” follows from this:`];
  const known = listOf(state.alerts).find(isWanted) ?? alertChanges.filter((change) => isWanted(change) && change.fired_at && !change.part).pop();
  if (known?.state === 'resolved') return ['ok', `This alert is over: ${headlineOf(known)}. It ended ${ago(known.resolved_at)} ago, at ${bothClocks(known.resolved_at)}.`];
  return ['unknown', `The watcher on ${textOf(state.watcher)} does not know the alert of this link. It may be long over, or only another host sees it.`];
}

function drawLinkedAlert() {
  const key = linkedKey();
  const element = byId('alerts').querySelector('[aria-current=true]');
  const [tone, sentence] = key === null ? ['unknown', ''] : describeLink(key, element?.shown);
  setText(byId('linked'), sentence);
  setTone(byId('linked'), tone);
  byId('linked').hidden = sentence === '';
  if (key !== null && key !== openedKey) {
    if (element && element.shown.key !== key) element.querySelector('.follows').open = true;
    byId('alerts').scrollTo(0, 0);
    window.scrollTo(0, 0);
  }
  openedKey = key;
}
