// Line icons on a grid of 24 by 24. Each stands beside a word, so screen readers skip them.

const ring = (x: number, y: number, r: number) =>
  `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;

const PATHS = {
  overview: "M4 11l8-7 8 7M6 9.5V20h4.5v-5.5h3V20H18V9.5",
  mesh: `${ring(5, 6, 2.5)}${ring(19, 6, 2.5)}${ring(12, 18, 2.5)}M8 6h8M6.5 8.5l4 7m7-7l-4 7`,
  device: "M8 3h8q2 0 2 2v14q0 2-2 2H8q-2 0-2-2V5q0-2 2-2zM11 17.5h2",
  jobs: "M4 4h6v6H4zM14 4h6v6h-6zM4 14h6v6H4zM14 17.5l2.5 2.5 4-5.5",
  market: "M4 8h15l-4-4M20 16H5l4 4",
  credit: "M4 4v16h16M8 15l4-5 3 3 5-6",
  trust: "M12 3l7 3v6q0 6-7 9-7-3-7-9V6zM9 12l2 2 4-4",
  grants: `${ring(7.5, 12, 3.5)}M11 12h9v4M16 12v3`,
  submit: "M12 15V4M8 8l4-4 4 4M5 15v5h14v-5",
  chat: "M6 4h12q2 0 2 2v8q0 2-2 2H9l-5 4V6q0-2 2-2z",
  files: "M4 5h6l2 3h8v11H4z",
  keeping: "M4 5h16v4H4zM5.5 9v10h13V9M10 13h4",
  sharing: "M12 15V3M8 7l4-4 4 4M8 11H5v10h14V11h-3",
  sites: `${ring(12, 12, 8.5)}M3.5 12h17M12 3.5q-7 8.5 0 17 7-8.5 0-17`,
  edge: `${ring(12, 10, 1.5)}M12 12v8M8 6.5q-2.5 3.5 0 7M16 6.5q2.5 3.5 0 7M5 4q-4 6 0 12M19 4q4 6 0 12`,
  earnings: "M6 20v-6M12 20V9M18 20V4",
  studies: "M8.5 4h7M10 4v6L4.5 20h15L14 10V4M7.5 15h9",
  wallet: "M6 6h12q2 0 2 2v9q0 2-2 2H6q-2 0-2-2V8q0-2 2-2zM20 10.5h-5v4h5",
  investing: "M6 11h12v9H6zM8.5 11V7.5a3.5 3.5 0 0 1 7 0V11",
  referral: `${ring(12, 5.5, 2.5)}${ring(6, 18.5, 2.5)}${ring(18, 18.5, 2.5)}M12 8v4M6 16v-4h12v4`,
  positions: `M4 4h8l8 8-8 8-8-8z${ring(8.5, 8.5, 1)}`,
  more: `${ring(5, 12, 1.2)}${ring(12, 12, 1.2)}${ring(19, 12, 1.2)}`,
  download: "M12 4v11M8 11l4 4 4-4M5 20h14",
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
