// What a person needs first: the names of all that is down, a line for each site or unit of an alert, and times in words.
// dashboard.js calls this file, and has the state and the helpers.
/* global byId, make, draw, setText, listOf, textOf, ago, day, bothClocks, nowMs, serviceRows */
/* exported wordTimes, drawParts, drawDown */
'use strict';

const DOWN_SHOWN = 6;
// A command in backticks, a time of RFC 3339, or seconds or milliseconds since 1970 behind a word that announces a time.
const RAW_TIME = /`[^`]*`|(?<![\w/-])(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:?\d\d))|\b(at|since|until) ([12]\d{9})(\d{3})?\b/g;

// The day is left out if it is today.
function momentWords(ms) {
  const time = new Date(ms).toISOString();
  const date = new Date(ms).toLocaleDateString('en-GB', { day: 'numeric', month: 'short', year: 'numeric', timeZone: 'UTC' });
  return day(time) === day(new Date(nowMs()).toISOString()) ? bothClocks(time) : `${date}, ${bothClocks(time)}`;
}

function wordTimes(text) {
  return String(text ?? '').replace(RAW_TIME, (found, time, lead, seconds) => {
    if (seconds) return `${lead} ${momentWords(seconds * 1000)}`;
    return time && !isNaN(Date.parse(time)) ? momentWords(Date.parse(time)) : found;
  });
}

// `told` is what the card would say of the whole alert. A part repeats it only if a message has named that part.
function partWords(alert, part, told) {
  const wasSent = told.startsWith('sent');
  const own = wasSent ? `sent: ${listOf(alert.actions).map(textOf).join(', ')}, at ${textOf(part.sent_at)}` : told;
  return [`for ${ago(part.since)}, since ${textOf(part.since)}`, wasSent && !part.sent_at ? 'not sent' : own].filter((words) => words).join(' · ');
}

function drawParts(list, alert, told) {
  list.hidden = listOf(alert.parts).length === 0;
  draw(list, listOf(alert.parts), (part) => textOf(part.part), () => {
    const line = make('li');
    line.append(make('p'), make('p', 'since'));
    return line;
  }, (line, part) => {
    line.dataset.part = textOf(part.part);
    setText(line.children[0], (alert.parts.length === 1 && textOf(alert.message)) || textOf(part.message)); // the alert's own words say more
    setText(line.children[1], partWords(alert, part, told));
  });
}

// A site is down for a minute before it has an alert, so these names come from the checks.
function drawDown(hosts) {
  const down = [
    ...hosts.filter((row) => row.tone[0] === 'failed').map((row) => [row.id, row.member.since]),
    ...serviceRows().filter((row) => row.state === 'down' && !row.cause).map((row) => [row.name, row.since]),
  ].map(([name, since]) => `${name}${ago(since) && ` (${ago(since)})`}`);
  const more = down.length > DOWN_SHOWN ? ` and ${down.length - DOWN_SHOWN} more` : '';
  byId('down').hidden = down.length === 0;
  setText(byId('down').lastElementChild, `${down.slice(0, DOWN_SHOWN).join(', ')}${more}`);
}
