// Random choices that a seed repeats (mulberry32).
export class Dice {
  constructor(seed) {
    this.state = seed;
  }

  number() {
    this.state = (this.state + 0x6d2b79f5) | 0;
    let t = Math.imul(this.state ^ (this.state >>> 15), 1 | this.state);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return (t ^ (t >>> 14)) >>> 0;
  }

  chance(probability) {
    return this.number() < probability * 2 ** 32;
  }

  pick(choices) {
    return choices[this.number() % choices.length];
  }
}
