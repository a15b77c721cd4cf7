// Sphinx's default weights, except that a heading which contains the whole query comes first.
var Scorer = {
  score: ([, , anchor, description, score]) => score + (anchor && !description ? 20 : 0),
  objNameMatch: 11,
  objPartialMatch: 6,
  objPrio: { 0: 15, 1: 5, 2: -5 },
  objPrioDefault: 0,
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
};
