// What a picture consists of before it is laid out. Times are in seconds.

export interface Part {
  from: number;
  to: number;
  /** CSS classes. */
  kind: string;
  /** A sentence for the tooltip and the text version. */
  detail: string;
  /** Covers only the lower edge of its bar, so that the parts below it stay visible. */
  isStripe?: boolean;
}

export interface Mark extends Part {
  /** The longest comes first. */
  labels: string[];
  /** The name of a CSS variable. */
  color?: string;
  /** Where a click leads. */
  hash?: string;
  /** Drawn instead of one bar. */
  parts?: Part[];
  /** Keeps the end in place when a short bar is widened, so that it does not seem to overlap what follows. */
  alignEnd?: boolean;
  /** The label is shortened rather than put beside the bar. */
  inside?: boolean;
  /** For a gap: the marks at its start and its end. */
  joins?: Mark[];
}

export interface Row {
  name: string;
  note?: string;
  marks: Mark[];
  maxLanes?: number;
}

export interface Scale {
  from: number;
  to: number;
  left: number;
  right: number;
  /** The intervals that are drawn shorter than they are. */
  cuts: {from: number; to: number}[];
  x(seconds: number): number;
}

export interface Picture {
  /** The times that must be in view. */
  times: number[];
  /** A duration that must stay visible; 0 keeps everything to scale. */
  focus: number;
  rows(scale: Scale): Row[];
  /** An interval that is tinted across all rows. */
  shade?: {from: number; to: number};
  notes: string[];
}
